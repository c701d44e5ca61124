"""Estimates that stages need: scene cuts, blur kernels and the severity of a degradation."""
