"""An HTTP proxy that records requests, and lets a test drop or replace their responses."""

import json
import select
import socket
import threading
from contextlib import AbstractContextManager, closing, suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit


@dataclass
class Response:
    status: int
    body: object
    headers: dict = field(default_factory=dict)


def failure(code, *, retriable=False, headers=None):
    body = {"status": "failure", "code": code, "message": "injected", "retriable": retriable, "outcome": "no"}
    return Response(503 if retriable else 400, body, headers or {})


@dataclass
class Request:
    method: str
    path: str
    headers: dict
    raw: bytes
    client_port: int
    upstream: str

    @property
    def body(self):
        return json.loads(self.raw or "{}")

    def forward(self):
        with closing(HTTPConnection(self.upstream)) as connection:
            headers = {name: value for name, value in self.headers.items() if name != "Host"}
            path = self.path.removeprefix(f"http://{self.upstream}")
            connection.request(self.method, path, self.raw or None, headers)
            response = connection.getresponse()
            return Response(response.status, json.loads(response.read()))


class Proxy(AbstractContextManager):
    def __init__(self, upstream):
        self.requests = []
        #: By the end of a path, a function that returns the response, or None to close the connection.
        self.rules = {}
        self._sockets = []
        proxy = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def handle(self):
                proxy._sockets.append(self.connection)
                with suppress(OSError, HTTPException):
                    super().handle()

            def serve(self):
                raw = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                port = self.client_address[1]
                request = Request(
                    self.command, self.path, dict(self.headers), raw, port, urlsplit(upstream).netloc
                )
                proxy.requests.append(request)
                rules = [rule for end, rule in proxy.rules.copy().items() if self.path.endswith(end)]
                if self.command == "CONNECT" and not rules:
                    self.tunnel()
                    return
                response = (rules[0] if rules else Request.forward)(request)
                if response is None:
                    self.close_connection = True
                    return
                body = json.dumps(response.body).encode()
                self.send_response(response.status)
                for name, value in {"Content-Length": len(body), **response.headers}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)
                self.close_connection = "Content-Length" in response.headers

            def tunnel(self):
                self.close_connection = True
                with socket.create_connection(("127.0.0.1", urlsplit(upstream).port)) as server:
                    self.send_response(200)
                    self.end_headers()
                    peers = {server: self.connection, self.connection: server}
                    while True:
                        for source in select.select(list(peers), [], [])[0]:
                            if not (data := source.recv(65536)):
                                return
                            peers[source].sendall(data)

            do_CONNECT = do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = serve

            def log_message(self, *_):
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._server.socket.listen(128)
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True).start()

    def sent(self, end):
        return [request for request in self.requests if request.path.endswith(end)]

    def once(self, end, rule):
        def apply(request):
            del self.rules[end]
            return rule(request)

        self.rules[end] = apply

    def close_connections(self):
        for connection in self._sockets:
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def __exit__(self, *_):
        self._server.shutdown()
        self.close_connections()
        self._server.server_close()


def drop_response(request):
    request.forward()
