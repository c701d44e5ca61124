"""An installed wheel that downloads from a server on loopback, and expects its miniatures.

The package checks sizes, counts and checksums against the published ones. These constants are
rewritten in the installed copy, so all checks still run.
"""

import hashlib
import http.server
import re
import threading

from pipelines.clips.datasets import motion
from pipelines.weights import registry
from tests.papers import archives, random_weights
from tests.support.hub import Handler
from tests.support.project import install, wheel


class Publishers(http.server.ThreadingHTTPServer):
    """Serves `files` by their published addresses. Clips have `length` frames of `size` (H, W)."""

    def __init__(self, folder, size, length):
        super().__init__(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        self.folder, self.size, self.length, self.files = folder, size, length, {}
        self.python = install(wheel(folder), folder / "env")
        self.installed = next(folder.glob("env/lib/*/site-packages"))
        here = f'    url = "http://127.0.0.1:{self.server_port}/" + requests.utils.quote(url, "")\n'
        self.rewrite("pipelines/support/disk/downloads.py", r"(?=    check_allowed\(url\))", here)
        shape = f"Shape({length}, {size[0]}, {size[1]})"
        self.rewrite("pipelines/clips/corpora/*.py", r"Shape\([\w()]+, \d+, \d+\)", shape)
        for published, count in {
            "72_436": 5,
            "64_612": 2,
            "7_824": 3,
            "1_225|4_977|1_613": 1,
        }.items():
            self.rewrite("pipelines/**/*.py", published, str(count))
        for kind, clip in archives.MOTION.items():
            url = f"{motion._ADDRESS}/meta_info_Vimeo90K_test_{kind}_GT.txt"
            self.files[url] = f"{clip} 7 (256,448,3)\n".encode()

    def rewrite(self, files, pattern, replacement):
        """Replace a regular expression in the installed files that match the glob `files`."""
        matching = [
            file for file in self.installed.glob(files) if re.search(pattern, file.read_text())
        ]
        assert matching, pattern
        for file in matching:
            file.write_text(re.sub(pattern, replacement, file.read_text()))

    def publish(self, url, content, sha256):
        if sha256:
            actual = hashlib.sha256(content).hexdigest()[: len(sha256)]
            self.rewrite("**/*.py", sha256, actual)
            url = url.replace(sha256, actual)
        self.files[url] = content

    def publish_dataset(self, dataset):
        for each in dataset.archives:
            self.publish(each.url, archives.archive(each.file, self.size, self.length), each.sha256)

    def publish_weights(self, name):
        published = registry.find(name)
        for file, content in random_weights.files_of(name, self.folder).items():
            self.publish(published.address(file), content, published.files[file])

    def publish_pipeline(self, location, folder):
        """Serve a folder as the repository of `owner/name[/part]@revision` on the hub."""
        path, _, revision = location.partition("@")
        url = f"{'/'.join(path.split('/')[:2])}/resolve/{revision}"
        for file in folder.rglob("*.*"):
            self.files[f"{url}/{file.relative_to(folder)}"] = file.read_bytes()
