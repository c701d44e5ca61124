"""Runs `vsr` or `dvc` in a fork of the workspace's server, which has imported what they need.

    python warm_command.py vsr|dvc ARGUMENT ...

This saves each of a test's commands about two seconds. `Project.start` runs the real scripts.
"""

import os
import sys


def request():
    """Ask for a fork that runs this module, from the server that forks the workspace's stages."""
    root = os.path.abspath(os.path.join(__file__, "../../.."))
    sys.path.append(os.path.join(root, "pipelines/runtime/shortcuts"))
    import fork_client

    server = fork_client.server_for(["-m", "stages.report"])
    fork_client.server_for = lambda arguments: server
    sys.argv[1:1] = "-m", "tests.support.warm_command"
    fork_client.module()


def run():
    """Do what the command's script does, and for DVC what `vsr_dvc.pth` does before."""
    del sys.argv[0]
    sys.orig_argv[1:] = sys.argv
    if sys.argv[0] == "vsr":
        from vsr.__main__ import main
    else:
        from dvc.cli import main

        from vsr._startup import in_workspace

        in_workspace()
    sys.exit(main())


run() if __spec__ else request()
