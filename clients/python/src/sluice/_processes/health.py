from __future__ import annotations

import socket
import socketserver
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler

#: By path, a function that returns what is wrong, or `None`.
Checks = Mapping[str, Callable[[], str | None]]


@contextmanager
def serving_health(host: str, port: int, checks: Checks) -> Iterator[None]:
    class Handler(BaseHTTPRequestHandler):
        timeout = 5

        def handle(self) -> None:
            # A probe may disconnect at any time.
            with suppress(OSError):
                super().handle()

        def do_GET(self) -> None:
            if (check := checks.get(self.path.partition("?")[0])) is None:
                status, text = 404, f"The paths are {' and '.join(checks)}."
            else:
                problem = check()
                status, text = (200, "ok") if problem is None else (503, problem)
            self.send_response(status)
            self.send_header("Content-Type", "text/plain")
            self.end_headers()
            if self.command == "GET":
                self.wfile.write(f"{text}\n".encode())

        do_HEAD = do_GET

        def log_message(self, *_: object) -> None:
            return

    class Server(socketserver.ThreadingTCPServer):
        address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        allow_reuse_address = daemon_threads = True
        request_queue_size = 128

    try:
        server = Server((host, port), Handler)
    except OSError as error:
        raise SystemExit(f"Cannot serve the health checks on port {port} of {host}: {error}") from None
    with server:
        threading.Thread(target=server.serve_forever, name="sluice-health", daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
