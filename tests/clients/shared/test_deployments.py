"""How a client reads the folder of an application and uploads it in rounds, against an imitation of a node."""

import base64
import contextlib
import hashlib
import json
import os
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from harness import Driver, DriverError
from harness.http_server import Request, Response, Server

MIB = 1 << 20

Files = dict[str, bytes | str]
"""The content or the hash of each file in a request."""


def write(folder: Path, files: Mapping[str, str]) -> str:
    for path, text in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text)
    return str(folder)


@contextlib.contextmanager
def imitation(driver: Driver, responses: list[list[str]]) -> Iterator[list[Files]]:
    """Connects to a node that asks for these files in turn, and yields the files of each request."""
    requests: list[Files] = []

    def answer(request: Request) -> Response:
        if request.method != "PUT":
            return Response(200)
        files = json.loads(request.body)["files"]
        requests.append(
            {it["path"]: base64.b64decode(it["base64"]) if "base64" in it else it["sha256"] for it in files}
        )
        name = request.target.partition("?")[0].removeprefix("/v1/applications/")
        members = {"application": name, "path": "", "changes": [], "endpoints": [], "warnings": []}
        body = json.dumps(members | {"missingFiles": responses.pop(0)}).encode()
        return Response(200, {"Content-Type": "application/json"}, body)

    with contextlib.closing(Server(answer)) as server:
        driver.call("connect", url=f"http://{server.address}")
        yield requests


def test_missing_files_are_uploaded_in_rounds(driver: Driver, tmp_path: Path) -> None:
    sizes = {"a.xq": 1, "data/c/1": 8 * MIB, "data/c/2": 3, "static/a": 8 * MIB, "static/b": 0, "static/c": 2}
    folder = write(tmp_path, {path: "x" * size for path, size in sizes.items()} | {"static/stored": "x"})
    missing = [["static/a", "static/b", "static/c", "data/c/1", "data/c/2"], ["static/b", "static/c"], []]
    with imitation(driver, missing) as requests:
        driver.call("deploy", folder=folder)
    assert all(request.keys() == {*sizes, "static/stored"} for request in requests)
    assert [[path for path, content in request.items() if isinstance(content, bytes)] for request in requests] == [
        ["a.xq"],
        ["a.xq", "data/c/1", "data/c/2", "static/a"],
        ["a.xq", "static/b", "static/c"],
    ]


@pytest.mark.parametrize("missing", ["a a", "a b a b", "../outside"])
def test_a_deployment_without_progress_stops(driver: Driver, tmp_path: Path, missing: str) -> None:
    folder = write(tmp_path, {"static/a": "a", "static/b": "b"})
    responses = [[f"static/{name}"] for name in missing.split()]
    with imitation(driver, responses), pytest.raises(DriverError, match="INTERNAL"):
        driver.call("deploy", folder=folder)
    assert responses == []


def test_links_are_followed_only_to_visible_files_in_the_folder(driver: Driver, tmp_path: Path) -> None:
    write(tmp_path, {"app2/a": "no", "app/.env": "no", "app/README.md": "no", "app/static/a": "yes"})
    links = {
        "absolute": str(tmp_path / "app/static/a"),
        "broken": "nothing",
        "dir": "../../app2",
        "in": "a",
        "out": "../../app2/a",
        "secret": "../.env",
        "self": "self",
        "through": "dir/a",
        "up": "..",
    }
    for link, target in links.items():
        (tmp_path / "app/static" / link).symlink_to(target)
    (tmp_path / "alias").symlink_to("app")
    with imitation(driver, [["static/in"], []]) as requests:
        deployment = driver.call("deploy", folder=f"{tmp_path}/alias/static/..")
    digest = hashlib.sha256(b"yes").hexdigest()
    assert requests[1] == {"static/a": digest, "static/absolute": digest, "static/in": b"yes"}
    skipped = [".env", "README.md", *(f"static/{link}" for link in links if link not in ("absolute", "in"))]
    assert (deployment["application"], deployment["skipped"]) == ("app", skipped)


def test_a_named_pipe_does_not_block_a_deployment(driver: Driver, tmp_path: Path) -> None:
    folder = write(tmp_path, {"static/a": "a"})
    os.mkfifo(tmp_path / "static/pipe")
    with imitation(driver, [[]]) as requests:
        driver.call("deploy", folder=folder)
    assert "static/a" in requests[0]


@pytest.mark.parametrize(
    ("manifest", "name", "files"),
    [
        ('\ufeff{"name": "a b?%", "dialect": "basex"}', "a%20b%3F%25", {"application.json", "page.xml"}),
        ('{"name": 1}', "shop", {"application.json"}),
        ("[", "shop", {"application.json"}),
    ],
)
def test_the_manifest_selects_the_name_and_the_files(
    driver: Driver, tmp_path: Path, manifest: str, name: str, files: set[str]
) -> None:
    folder = write(tmp_path / "shop", {"application.json": manifest, "page.xml": "<page/>"})
    with imitation(driver, [[]]) as requests:
        assert driver.call("deploy", folder=f"{folder}/")["application"] == name
    assert requests[0].keys() == files


def test_a_wrong_folder_or_name_is_rejected_before_any_request(driver: Driver, tmp_path: Path) -> None:
    with imitation(driver, []) as requests:
        with pytest.raises(DriverError, match="typo"):
            driver.call("deploy", folder=str(tmp_path / "typo"))
        with pytest.raises(DriverError, match="has no application"):
            driver.call("deploy", folder=str(tmp_path))
        folder = write(tmp_path, {"application.json": '{"name": "shop"}', "static/film": ""})
        with pytest.raises(DriverError, match=r"has the name .shop"):
            driver.call("deploy", folder=folder, name="staging")
        os.truncate(tmp_path / "static/film", 32 * MIB + 1)
        with pytest.raises(DriverError, match="static/film exceeds the limit of 32 MiB"):
            driver.call("deploy", folder=folder)
    assert requests == []
