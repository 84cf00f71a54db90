"""Configuration. These clients are never called, except where a test provides the nodes."""

import asyncio
import base64
import inspect
import os
import pickle
from collections.abc import Iterator
from pathlib import Path
from typing import Any, assert_type

import pytest

import phoenixmldb
from harness import ScriptedNodes
from phoenixmldb import Client


@pytest.fixture
def contexts(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """The contexts file, in an environment without other settings."""
    for name in [name for name in os.environ if name.startswith("PHOENIXMLDB_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PHOENIXMLDB_CONTEXTS", str(tmp_path / "contexts.toml"))
    return tmp_path / "contexts.toml"


@pytest.fixture
def nodes() -> Iterator[ScriptedNodes]:
    with ScriptedNodes({}) as nodes:
        yield nodes


def login_sent(client: Client, nodes: ScriptedNodes) -> str:
    with client:
        client.query("1")
    scheme, _, secret = nodes.received[-1].request.headers.get("authorization", "").partition(" ")
    return base64.b64decode(secret).decode() if scheme == "Basic" else secret


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ("a, B:6000,", ["a:5432", "b:6000"]),
        (["[::1]", "[::1]:1"], ["[::1]:5432", "[::1]:1"]),
        ("https://db.example.com/", ["db.example.com:443"]),
        ("Host=a,b:6000; port = 7000;Use TLS=False;", ["a:7000", "b:6000"]),
        ('server="[::1]"', ["[::1]:5432"]),
    ],
)
def test_addresses_are_read_as_people_write_them(given: str | list[str], expected: list[str]) -> None:
    assert Client(given).nodes == expected


@pytest.mark.parametrize(
    ("given", "options", "reason"),
    [
        ("", {}, "no nodes specified"),
        ("a:x", {}, "invalid address 'a:x'"),
        ("a b", {}, "invalid address"),
        ("grpc://a", {}, "invalid address"),
        ("https://anna:s3cret@a", {}, "cannot contain credentials"),
        ("Host=a;Port=x", {}, "between 1 and 65535"),
        ("Host=a;UseTls=maybe", {}, "must be true or false"),
        ("Host=a;Database=b", {}, "unknown key 'Database'"),
        ("Host=a;Username=anna;Password=x;s3cret=y", {}, "in quotes"),
        ("Host=a;Username=anna", {}, "must be used together"),
        ("a", {"user": "anna", "password": "s3cret"}, "not encrypted"),
        ("http://a", {"tls": True}, "cannot be combined"),
        ("localhost", {"api_key": "s3cret\nkey"}, "API key"),
        ("localhost", {"token_callback": "s3cret"}, "must be a function"),
        ("localhost", {"token_callback": asyncio.sleep}, "use AsyncClient"),
        ("a", {"tls_ca": "/missing/ca.crt"}, "/missing/ca.crt"),
        ("a", {"timeout": 30_000}, "seconds"),
        ("a", {"timeout": "5s"}, "timeout must be a number of seconds"),
        ("a", {"username": "anna"}, "unknown option 'username'"),
    ],
)
def test_an_invalid_option_is_named_without_any_secret(given: str, options: dict[str, Any], reason: str) -> None:
    with pytest.raises((ValueError, TypeError), match=reason) as raised:
        Client(given, **options)
    assert "s3cret" not in str(raised.value)


def test_a_password_is_sent_intact_and_never_shown(nodes: ScriptedNodes) -> None:
    client = Client(f'Host={nodes.addresses[0]};Username=anna;Password="sé;cret = 1"')
    assert "cret" not in repr(client)
    assert login_sent(client, nodes) == "anna:sé;cret = 1"


def test_plain_passwords_are_not_sent_to_discovered_nodes(nodes: ScriptedNodes) -> None:
    nodes.advertised = [nodes.addresses[1], "elsewhere.invalid:5432"]
    with Client(nodes.addresses[0], api_key="key", allow_plain_passwords=True) as client:
        client.query("1")
        assert client.nodes == nodes.addresses[:2]


def test_a_pickled_view_has_its_token_and_no_other_credentials(nodes: ScriptedNodes) -> None:
    with Client(nodes.addresses[0], api_key="s3cret") as client:
        view = client.with_token("other").with_token("passed-on")
        pickled = pickle.dumps(view)
    assert "passed-on" not in repr(view)
    assert b"s3cret" not in pickled
    assert login_sent(pickle.loads(pickled), nodes) == "passed-on"


def test_a_view_does_not_expose_its_token_to_nodes_that_its_client_has_discovered(nodes: ScriptedNodes) -> None:
    exposed = nodes.addresses[2].replace("127.0.0.1", "0.0.0.0")
    nodes.advertised = [nodes.addresses[1], exposed]
    with Client(nodes.addresses[0]) as client:
        client.query("1")
        assert exposed in client.nodes
        view = client.with_token("token")
        view.query("1")
        assert view.nodes == nodes.addresses[:2]


def test_the_environment_overrides_the_context(
    contexts: Path, nodes: ScriptedNodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert Client().nodes == ["127.0.0.1:5432"]

    secret = contexts.with_name("secret")
    secret.write_bytes(b"\xef\xbb\xbfsaved\r\n")
    contexts.write_text(
        f'current = "a"\n[contexts.b]\nendpoints = ["b:1"]\n'
        f'[contexts.a]\nendpoints = ["{nodes.addresses[0]}"]\nuser = "anna"\nsecret_file = "{secret}"\n'
    )
    assert login_sent(Client(), nodes) == "anna:saved"
    assert login_sent(Client(api_key="given"), nodes) == "given"
    assert login_sent(Client(token_callback=lambda: "asked"), nodes) == "asked"

    monkeypatch.setenv("PHOENIXMLDB_CONTEXT", "b")
    assert Client().nodes == ["b:1"]

    monkeypatch.setenv("PHOENIXMLDB_ENDPOINTS", nodes.addresses[0])
    assert login_sent(Client(), nodes) == "anna:saved"
    monkeypatch.setenv("PHOENIXMLDB_ENDPOINTS", nodes.addresses[1])
    assert login_sent(Client(), nodes) == ""
    monkeypatch.setenv("PHOENIXMLDB_SECRET", "key")
    assert login_sent(Client(), nodes) == "key"


def test_the_tokens_of_the_command_line_are_not_taken_for_an_api_key(contexts: Path) -> None:
    session = contexts.with_name("session")
    session.write_text('{"tokens":{}}')
    contexts.write_text(f'current = "a"\n[contexts.a]\nsecret_file = "{session}"\nprovider = "corp"\n')
    with pytest.raises(ValueError, match="login --oidc"):
        Client()


@pytest.mark.parametrize("name", ["ChangeFeed", "Client", "Container", "Transaction"])
def test_the_blocking_and_the_asyncio_api_have_the_same_methods(name: str) -> None:
    def methods(cls: type) -> dict[str, list[tuple[str, object]]]:
        return {
            name: [(parameter.name, parameter.default) for parameter in inspect.signature(method).parameters.values()]
            for name, method in inspect.getmembers(cls, inspect.isfunction)
            if not name.startswith("_")
        }

    assert methods(getattr(phoenixmldb, name)) == methods(getattr(phoenixmldb, f"Async{name}"))


def blocking_methods_have_types(client: Client) -> None:
    """Checked by mypy, which also reports an unnecessary ignore."""
    assert_type(client.container("c").get("a.xml", at=1), phoenixmldb.Document)
    assert_type(client.run_transaction(lambda transaction: transaction.delete("c", "a.xml")), bool)
    client.query("1", limit="ten")  # type: ignore[arg-type]
    client.container("c").put("a.xml", 5)  # type: ignore[arg-type]
