"""Convolution and bilinear sampling as machine code for the CPU at hand. They equal PyTorch's
operators up to rounding.
"""
