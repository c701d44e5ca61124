"""Makes every Python process ask `late_chaos.py` before it changes a file of the project.

Python imports this file at its start if its folder is on `PYTHONPATH`.
"""

import json
import os
import socket
import sys

CHANGES = {"open", "os.rename", "os.link", "os.remove", "shutil.rmtree"}


def ask(event, arguments):
    if event not in CHANGES or "CHAOS_SOCKET" not in os.environ:
        return
    if event == "open" and not arguments[2] & (os.O_WRONLY | os.O_RDWR):
        return
    path = arguments[1] if event in ("os.rename", "os.link") else arguments[0]
    if isinstance(path, int):
        return
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(os.environ["CHAOS_SOCKET"])
        connection.sendall(json.dumps(f"{event} {os.path.abspath(path)}").encode() + b"\n")
        connection.recv(1)  # returns when the fault, if any, has happened


sys.addaudithook(ask)
