"""The option `proxy` with plain HTTP. test_access.py covers HTTPS."""

import pytest

from sluice import Sluice, SluiceError
from sluice._proxy_exceptions import is_excepted

from proxy import Response

pytestmark = pytest.mark.usefixtures("_without_proxy_variables")


@pytest.mark.parametrize(
    ("option", "variable", "no_proxy", "is_used"),
    [
        (None, "HTTP_PROXY", "", False),
        (True, "HTTP_PROXY", "", True),
        (True, "http_proxy", "127.0.0.1:1", True),
        (True, "HTTPS_PROXY", "", False),
        (True, "HTTP_PROXY", "localhost, 127.0.0.1", False),
        (True, "HTTP_PROXY", "*", False),
        (True, "HTTP_PROXY", "127.0.0.0/8", False),
    ],
)
def test_the_environment_applies_only_on_request(
    url, proxy, topic, monkeypatch, option, variable, no_proxy, is_used
):
    monkeypatch.setenv(variable, proxy.url)
    monkeypatch.setenv("NO_PROXY", no_proxy)
    with Sluice(url, proxy=option) as sluice:
        assert sluice.publish(topic, "a").offset == 0
    assert [one.path for one in proxy.requests] == ([f"{url}/topics/{topic}/messages"] if is_used else [])


@pytest.mark.parametrize(
    ("host", "port", "no_proxy", "expected"),
    [
        ("api.example.test", 443, "other.test, Example.test", True),
        ("example.test", 443, ".example.test", True),
        ("api.example.test", 443, "localhost *.example.test", True),
        ("example.test", 443, "ample.test,127.0.0.0/8", False),
        ("example.test", 443, "example.test:443", True),
        ("example.test", 443, "example.test:8443", False),
        ("127.0.0.1", 443, "127.0.0.9/24", True),
        ("127.0.0.1", 443, "0.1,127.0.0.2,127.0.0.1/99,::1", False),
        ("::1", 443, "0:0::1", True),
        ("::1", 8443, "[::1]:8443", True),
        ("::1", 443, "localhost,*", True),
    ],
)
def test_exceptions_follow_the_rules_of_the_forwarder(host, port, no_proxy, expected):
    assert is_excepted(host, port, no_proxy) == expected


def test_rejected_credentials_are_not_retried(url, proxy, topic):
    proxy.rules["/messages"] = lambda _: Response(407, "")
    with (
        Sluice(url, proxy=proxy.url.replace("//", "//a:%40@")) as sluice,
        pytest.raises(SluiceError, match="credentials"),
    ):
        sluice.publish(topic, "a")
    assert [one.headers["Proxy-Authorization"] for one in proxy.requests] == ["Basic YTpA"]


@pytest.mark.parametrize("option", ["", "socks5://a:secret@127.0.0.1:1", "http://a:secret/@127.0.0.1:1", 1])
def test_an_invalid_proxy_is_rejected_without_showing_its_password(url, option):
    with pytest.raises((TypeError, ValueError), match="proxy") as caught:
        Sluice(url, proxy=option)
    assert "secret" not in str(caught.value)
