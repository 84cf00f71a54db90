"""Applications, endpoints and modules against a real cluster. The shared tests cover the upload rounds."""

import asyncio
import json
import urllib.request
from pathlib import Path

import pytest

import phoenixmldb
from harness import Cluster
from phoenixmldb import AsyncClient, Client, _limits

MODULE = """module namespace shop = 'urn:python-shop';
declare %rest:GET %rest:path('/orders/{$id}') function shop:order($id as xs:string) { <order id='{$id}'/> };
"""


def write(folder: Path, files: dict[str, str]) -> Path:
    for path, text in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text)
    return folder


def test_an_application_for_basex_takes_its_other_files_along(shared_cluster: Cluster, tmp_path: Path) -> None:
    files = {
        "application.json": '{"path": "/ported", "dialect": "basex"}',
        "page.xqm": "module namespace p = 'urn:p'; declare %rest:path('/') function p:home() { doc('page.xml') };",
        "page.xml": "<page/>",
    }
    with Client(shared_cluster.endpoints) as client:
        planned = client.deploy(write(tmp_path / "ported", files), dry_run=True)
    assert ("file", "page.xml") in [(change.kind, change.name) for change in planned.changes]


def test_an_application_is_deployed_served_and_removed(shared_cluster: Cluster, tmp_path: Path) -> None:
    manifest = json.dumps({"path": "/python-shop"})
    folder = write(tmp_path / "shop", {"application.json": manifest, "shop.xqm": MODULE, "static/a.css": "p {}"})
    with Client(shared_cluster.endpoints) as db:
        planned = db.deploy(folder, dry_run=True)
        assert [change.after for change in planned.changes if change.kind == "module"] == [MODULE]
        assert "shop" not in [application.name for application in db.list_applications()]

        (endpoint,) = db.deploy(folder).endpoints
        assert (endpoint.name, endpoint.template) == ("shop.order", "/app/python-shop/orders/{$id}")
        assert [(parameter.name, parameter.source) for parameter in endpoint.parameters] == [("id", "path")]
        assert db.get_endpoint("shop.order") == MODULE
        with urllib.request.urlopen(f"http://{db.nodes[0]}/app/python-shop/static/a.css") as response:
            assert response.read() == b"p {}"
        (listed,) = [application for application in db.list_applications() if application.name == "shop"]
        assert (listed.modules, listed.endpoints, listed.static_files) == (["urn:python-shop"], 1, 1)
        assert db.deploy(folder).changes == []

        with pytest.raises(phoenixmldb.QueryError) as error:
            db.deploy(write(folder, {"lib/sum.xq": "1 +\n $nothing"}))
        assert (error.value.file, error.value.line, error.value.column) == ("lib/sum.xq", 2, 2)

        assert db.undeploy("shop", dry_run=True).changes
        assert {change.action for change in db.undeploy("shop").changes} == {"remove"}
        with pytest.raises(phoenixmldb.NotFound):
            db.undeploy("shop")


def test_endpoints_and_modules_are_managed_one_by_one(shared_cluster: Cluster, tmp_path: Path) -> None:
    namespace = "http://example.com/python/"
    module = f"module namespace m = '{namespace}'; declare function m:f() {{ 'é' }};"
    query = write(tmp_path, {"q.xq": f"import module namespace m = '{namespace}'; m:f()"}) / "q.xq"

    async def run() -> None:
        async with AsyncClient(shared_cluster.endpoints) as db:
            assert not (await db.put_module(namespace, module)).existed
            assert (await db.put_module(namespace, module)).existed
            assert await db.get_module(namespace) == module
            assert namespace in [listed.namespace for listed in await db.list_modules()]

            assert (await db.put_endpoint("python", query)).path == "/app/python"
            assert await db.get_endpoint("python") == query.read_text()
            (broken,) = (await db.delete_module(namespace)).broken_endpoints
            assert broken.name == "python"
            assert "python" in [endpoint.name for endpoint in await db.list_endpoints() if endpoint.error]
            assert await db.delete_endpoint("python")
            assert not await db.delete_endpoint("python", if_exists=True)
            assert not (await db.delete_module(namespace, if_exists=True)).existed

    asyncio.run(run())


def test_a_wrong_folder_or_name_raises_an_error_of_the_client(shared_cluster: Cluster, tmp_path: Path) -> None:
    with Client(shared_cluster.endpoints) as db:
        with pytest.raises(phoenixmldb.InvalidArgument, match="has no application"):
            db.deploy(tmp_path)
        with pytest.raises(phoenixmldb.InvalidArgument, match="has the name 'shop'"):
            db.deploy(write(tmp_path, {"application.json": '{"name": "shop"}', "static/film": ""}), name="staging")
        with (tmp_path / "static/film").open("wb") as film:
            film.truncate(_limits.STATIC_FILE_BYTES_MAX + 1)
        with pytest.raises(phoenixmldb.TooLarge, match="static/film exceeds"):
            db.deploy(tmp_path)


def test_a_restored_application_asks_to_be_deployed_again(tmp_path: Path) -> None:
    folder = str(write(tmp_path / "shop", {"application.json": '{"role": "shop"}', "shop.xqm": MODULE}))
    backup = str(tmp_path / "backup.tar")
    with Cluster(1, secured=True, shards=1) as lost:
        lost.cli("role", "set", "shop", "query:shop")
        lost.cli("deploy", folder)
        lost.cli("backup", "--to", backup)
    with Cluster(1, secured=True, shards=1) as cluster:
        cluster.cli("restore", "--from", backup)
        cluster.cli("role", "set", "shop", "query:shop")
        listing = cluster.run_cli("application", "ls")
        assert listing.returncode == 0
        assert "deploy it again, as a user who holds the role shop" in listing.stderr
        cluster.cli("deploy", folder)
        assert cluster.run_cli("application", "ls").stderr == ""
