"""SLUICE_URL has TLS and access control. SLUICE_KEY is its admin key, and SLUICE_TEST_CA_FILE its CA."""

import functools
import os
import socketserver

import pytest

from sluice import Sluice, SluiceError

from proxy import Response
from running import LIMIT, Workers, in_thread


@pytest.fixture
def connect(url):
    return functools.partial(Sluice, url, ca_file=os.environ["SLUICE_TEST_CA_FILE"])


def key_with(connect, *scopes):
    with connect() as admin:
        return admin.request("POST", "/access-keys", {"name": "test", "scopes": scopes})["key"]


def test_an_untrusted_certificate_is_rejected(url, topic):
    with Sluice(url) as sluice, pytest.raises(SluiceError, match="CERTIFICATE_VERIFY_FAILED") as caught:
        sluice.publish(topic, "a")
    assert (caught.value.retriable, caught.value.outcome) == (False, "no")


def test_a_handshake_that_the_server_interrupts_sends_nothing(topic):
    class HangUp(socketserver.BaseRequestHandler):
        def handle(self):
            self.request.recv(1)

    with socketserver.TCPServer(("127.0.0.1", 0), HangUp) as server:
        in_thread(server.serve_forever)
        address = f"https://127.0.0.1:{server.server_address[1]}"
        try:
            with Sluice(address, timeout=0.5) as sluice, pytest.raises(SluiceError) as caught:
                sluice.publish(topic, "a")
        finally:
            server.shutdown()
    assert (caught.value.code, caught.value.retriable, caught.value.outcome) == ("UNREACHABLE", True, "no")


def test_a_publisher_and_a_worker_need_only_their_own_scope(connect, topic):
    publisher = connect(key=key_with(connect, f"publish:{topic}"))
    worker = connect(key=key_with(connect, f"consume:{topic}"))
    with publisher, Workers(worker, topic) as workers:
        with pytest.raises(SluiceError, match=f"needs the scope admin:{topic}"):
            in_thread(worker.work, topic, print).result(LIMIT)
        with pytest.raises(SluiceError, match="FORBIDDEN"):
            worker.publish(topic, "a")
        receipt = publisher.publish(topic, "a")
        workers.start(lambda message: message.text, results=True, lease=60)
        assert worker.job(receipt).result(LIMIT) == "a"


def test_a_key_function_is_called_again_only_after_a_rejection(connect, topic):
    keys = ["unused", os.environ["SLUICE_KEY"], "expired"]
    with connect(key=keys.pop) as sluice:
        assert [sluice.publish(topic, value).offset for value in "ab"] == [0, 1]
    assert keys == ["unused"]


@pytest.mark.parametrize("key", ["wrong-secret", lambda: "wrong-secret"], ids=["fixed", "function"])
def test_a_rejected_key_is_not_shown(connect, topic, key):
    with connect(key=key) as sluice, pytest.raises(SluiceError, match="UNAUTHENTICATED") as caught:
        sluice.publish(topic, "a")
    assert "wrong-secret" not in repr([sluice, caught.value, vars(caught.value)])


@pytest.mark.usefixtures("_without_proxy_variables")
def test_a_proxy_tunnels_https_and_sees_no_access_key(connect, url, proxy, topic, monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", proxy.url.replace("//", "//a:%40@"))
    with connect(proxy=True) as sluice:
        assert [sluice.publish(topic, value).offset for value in "ab"] == [0, 1]
    (tunnel,) = proxy.requests
    assert (tunnel.method, f"https://{tunnel.path}") == ("CONNECT", url)
    assert (tunnel.headers["Proxy-Authorization"], tunnel.headers.get("Authorization")) == (
        "Basic YTpA",
        None,
    )
    with Sluice(url, proxy=True) as sluice, pytest.raises(SluiceError, match="CERTIFICATE_VERIFY_FAILED"):
        sluice.publish(topic, "a")
    proxy.rules[tunnel.path] = lambda _: Response(407, "")
    with connect(proxy=True) as sluice, pytest.raises(SluiceError, match=r"through the proxy.*407") as caught:
        sluice.publish(topic, "a")
    assert not caught.value.retriable
