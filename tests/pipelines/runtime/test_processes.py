"""Processes that end while they are looked at."""

import subprocess

import psutil

from pipelines.runtime.processes import descendants


def test_a_process_that_ends_after_it_was_listed_is_left_out():
    script = "sleep 60 & sleep 60 & echo started; wait; wait; read line"
    with subprocess.Popen(["sh", "-c", script], stdin=-1, stdout=-1) as shell:
        shell.stdout.readline()
        both = list(descendants(psutil.Process.status, shell.pid))

        def end_both(process):
            status = process.status()
            for each in both:
                each.kill()
            psutil.wait_procs(both, 30)
            return status

        assert len(both) == 2 and len(descendants(end_both, shell.pid)) == 1
    assert descendants(psutil.Process.kill, shell.pid) == {}
