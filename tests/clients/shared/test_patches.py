"""JSON merge patches, against a real cluster."""

import json

import pytest

from harness import Cluster, Driver, DriverError

ORDER = {"status": "open", "draft": True, "customer": {"id": 1}}


@pytest.fixture
def order(shared_cluster: Cluster, driver: Driver, container_name: str) -> dict[str, str]:
    """The arguments that name a stored `ORDER`."""
    driver.call("connect", connection=shared_cluster.connection_string)
    driver.call("createContainer", container=container_name)
    driver.call("put", container=container_name, name="2026/ö 1.json", content=json.dumps(ORDER))
    return {"container": container_name, "name": "2026/ö 1.json"}


def test_a_patch_merges_members_and_returns_the_version(driver: Driver, order: dict[str, str]) -> None:
    patched = driver.call("patch", **order, content='{"draft": null, "customer": {"name": "Zoë"}}')
    document = driver.call("get", **order)
    assert json.loads(document["content"]) == {"status": "open", "customer": {"id": 1, "name": "Zoë"}}
    assert patched["version"] == document["version"]


def test_a_patch_commits_and_rolls_back_with_its_transaction(driver: Driver, order: dict[str, str]) -> None:
    pay = {"op": "patch", **order, "content": '{"status": "paid"}'}
    with pytest.raises(DriverError, match=r"^DOCUMENT_NOT_FOUND"):
        driver.call("transaction", steps=[pay, {**pay, "name": "missing.json"}])
    assert json.loads(driver.call("get", **order)["content"]) == ORDER
    driver.call("transaction", steps=[pay, {**pay, "content": '{"draft": false}'}])
    assert json.loads(driver.call("get", **order)["content"]) == {**ORDER, "status": "paid", "draft": False}


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        ({"content": '{"draft": null}', "ifVersion": "1"}, "VERSION_CONFLICT"),
        ({"content": '{"draft": null}', "name": "missing.json"}, "DOCUMENT_NOT_FOUND"),
        ({"content": '[{"op": "remove", "path": "/draft"}]'}, "INVALID_ARGUMENT"),
    ],
)
def test_a_rejected_patch_changes_nothing(
    driver: Driver, order: dict[str, str], arguments: dict[str, str], code: str
) -> None:
    with pytest.raises(DriverError, match=f"^{code}"):
        driver.call("patch", **(order | arguments))
    assert json.loads(driver.call("get", **order)["content"]) == ORDER
