"""The stages that run before all others."""
