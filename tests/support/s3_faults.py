"""Makes the S3 servers of this process fail."""

from contextlib import contextmanager
from unittest.mock import patch

from moto.server import DomainDispatcherApplication as Server


@contextmanager
def s3_faults(choose):
    """`choose(method, path)` gives each request's fault: `cut`, `refused` or None."""
    answer = Server.__call__

    def serve(server, request, start):
        fault = choose(request["REQUEST_METHOD"], request["PATH_INFO"])
        if fault == "refused":
            request["wsgi.input"].read(int(request.get("CONTENT_LENGTH") or 0))
            start("403 Forbidden", [("Content-Type", "application/xml")])
            return [b"<Error><Code>AccessDenied</Code><Message>refused</Message></Error>"]
        body = b"".join(answer(server, request, start))
        return [body[: len(body) // 2] if fault == "cut" else body]

    with patch.object(Server, "__call__", serve):
        yield
