"""Support for earlier releases: the former names of modules, and `vsr migrate`."""
