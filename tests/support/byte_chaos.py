"""Damages the stored files and S3 responses of a project: `python -m tests.support.byte_chaos`.

A small project is made and pushed once. Each round then zeroes or truncates some outputs and their
copies in the cache, or deletes all of them, and pulls, computes and pushes while S3 cuts and refuses
requests. A command may stop only with the name of a damaged file or of the remote. No round may
train, or leave other bytes than the first run in the project or in the bucket.
"""

import argparse
import hashlib
import logging
import os
import random
import shutil
import tempfile
from collections import Counter
from pathlib import Path

import boto3
from moto.server import ThreadedMotoServer

from pipelines.runtime.storage.cache import md5_of
from tests.support import damage
from tests.support.project import clone, smallest
from tests.support.s3_faults import s3_faults

CELL = "basicvsr_bi-parallax-bi_x4"
READERS = ("degrade@parallax-bi_x4", f"restore@{CELL}", f"score@{CELL}")
REPRO = ("vsr", "repro", "--pull", "--push", READERS[-1])
FILES, REQUESTS = 6, 6
"""The outputs that a round damages, and the most requests that fail in it."""


class ByteChaos:
    """A finished project, its bucket, and the faults so far."""

    def __init__(self, project, bucket, seed):
        self.project, self.bucket, self.random = project, bucket, random.Random(seed)
        self.faults, self.stops, self.requests_left = Counter(), 0, 0
        project.run(*REPRO)
        self.locked, self.md5s = project.locked(), self.outputs()

    def outputs(self):
        files = (
            file for top in ("data", "results") for file in (self.project.root / top).rglob("*")
        )
        return {
            file: md5_of(file)
            for file in sorted(files)
            if file.is_file() and "code" not in file.parts
        }

    def play(self):
        """One round."""
        root = self.project.root
        if self.random.random() < 0.3:
            for folder in "data", "results", ".dvc/cache":
                shutil.rmtree(root / folder)
        else:
            for file, md5 in self.random.sample(list(self.md5s.items()), FILES):
                copies = [file, root / ".dvc/cache/files/md5" / md5[:2] / md5[2:]]
                for copy in filter(
                    Path.exists, self.random.sample(copies, self.random.choice((1, 2)))
                ):
                    fault = self.random.choice((damage.zero, damage.truncate))
                    fault(copy, self.random.random())
                    self.faults[
                        f"{fault.__name__} {'an output' if copy == file else 'a cached file'}"
                    ] += 1
        self.requests_left = REQUESTS
        with s3_faults(self.fault):
            self.insist(*REPRO)
            self.insist("dvc", "repro", "--force", "--single-item", *READERS)
            assert self.project.locked() == self.locked, "a damaged input changed an output"
            self.insist("vsr", "doctor", "--verify")  # for the files that no stage has read
        assert self.outputs() == self.md5s, {
            file for file, _ in self.outputs().items() ^ self.md5s.items()
        }
        for stored in self.bucket.objects.filter(Prefix="dvc/files/md5/"):
            md5 = hashlib.md5(stored.get()["Body"].read()).hexdigest()
            assert f"/{md5[:2]}/{md5[2:]}" in stored.key

    def fault(self, method, path):
        if not self.requests_left or self.random.random() > 0.1:
            return None
        self.requests_left -= 1
        fault = self.random.choice(("cut", "refused")) if method == "GET" else "refused"
        self.faults[f"{fault} {method}"] += 1
        return fault

    def insist(self, *command):
        """Run a command until it succeeds, as its errors advise."""
        for _ in range(REQUESTS + 2):
            process = self.project.start(*command)
            said = process.communicate(timeout=1000)[0]
            assert "Traceback" not in said and "step 4/4" not in said, said
            if not process.returncode:
                return
            self.stops += 1
            print(*(line for line in said.splitlines() if "error: " in line), sep="\n", flush=True)
            if "DVC remote" not in said:
                assert "vsr doctor --verify" in said, said
                self.insist("vsr", "doctor", "--verify")
        raise AssertionError(said)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--faults", type=int, default=100)
    parser.add_argument("--seed", type=int, default=0)
    asked = parser.parse_args()
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    server = ThreadedMotoServer(ip_address="127.0.0.1", port=0, verbose=False)
    server.start()
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ |= {
        "AWS_ACCESS_KEY_ID": "someone",
        "AWS_SECRET_ACCESS_KEY": "something",
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ENDPOINT_URL": "http://{}:{}".format(*server.get_host_and_port()),
    }
    with tempfile.TemporaryDirectory(prefix="vsr-chaos-") as folder:
        project = clone(Path(folder) / "clone", smallest).share_forks()
        project.run("dvc", "remote", "add", "--default", "store", "s3://bucket/dvc")
        chaos = ByteChaos(project, boto3.resource("s3").create_bucket(Bucket="bucket"), asked.seed)
        while chaos.faults.total() < asked.faults:
            chaos.play()
            print(
                f"{chaos.faults.total()} faults, {chaos.stops} stops: {dict(chaos.faults)}",
                flush=True,
            )
    print("Every round left the bytes of the undisturbed run.")


if __name__ == "__main__":
    main()
