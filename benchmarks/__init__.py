"""Speed benchmarks, which print ratios within one run: `make bench`."""

from pipelines.support.machine.cpu import prepare_process

prepare_process()  # as the command `vsr` does
