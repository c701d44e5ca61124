"""Exports networks to ONNX, and checks the result against PyTorch."""
