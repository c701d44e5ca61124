"""Estimates the blur, the noise and the severity with which a clip was degraded."""
