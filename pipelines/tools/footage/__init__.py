"""Restores, degrades and scores footage outside a workspace, for the commands and the API."""
