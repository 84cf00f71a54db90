"""Compact and co-located containers, and global and unique indexes."""

import io
import json
import shlex
from collections.abc import Iterator

import pytest

from harness import Cluster
from phoenixmldb import (
    AlreadyExists,
    Client,
    ContainerNotFound,
    DocumentsRejected,
    InvalidArgument,
    SchemaViolation,
    UniqueViolation,
)


@pytest.fixture
def db(shared_cluster: Cluster) -> Iterator[Client]:
    with Client(shared_cluster.endpoints) as client:
        yield client


def user(email: str) -> str:
    return f"<user><email>{email}</email></user>"


def test_a_compact_container_and_its_companion_share_one_shard(
    db: Client, shared_cluster: Cluster, container_name: str
) -> None:
    first = db.create_container(container_name, compact=True)
    second = db.create_container(f"{container_name}-second", colocate_with=first.name)
    located = [shared_cluster.cli("locate", it.name, name, "--json") for it in (first, second) for name in "abcd"]
    assert len({json.loads(location)["shard"] for location in located}) == 1
    info = second.describe()
    assert (info.compact, info.placement_group, info.colocated) == (True, first.name, (first.name,))
    db.create_container(first.name, compact=True, if_not_exists=True)
    with pytest.raises(AlreadyExists):
        db.create_container(first.name, if_not_exists=True)


def test_an_invalid_placement_creates_nothing(db: Client, container_name: str) -> None:
    info = db.create_container(container_name).describe()
    assert (info.compact, info.placement_group, info.colocated) == (False, None, ())
    name = f"{container_name}-second"
    with pytest.raises(ContainerNotFound):
        db.create_container(name, colocate_with="never-created")
    with pytest.raises(InvalidArgument, match="is not compact"):
        db.create_container(name, colocate_with=container_name, compact=True)
    with pytest.raises(ValueError, match="must name a container"):
        db.create_container(name, colocate_with="")
    assert name not in [it.name for it in db.containers()]


def test_a_unique_index_rejects_a_duplicate_from_every_kind_of_write(db: Client, container_name: str) -> None:
    users = db.create_container(container_name)
    index = users.create_index("user/email", scope="unique", wait=True)
    assert (index.name, index.definition, index.failure) == ("user/email", "user/email unique", None)
    users.put("a", user("a"))
    with pytest.raises(UniqueViolation, match="user/email"):
        users.put("b", user("a"))
    with pytest.raises(UniqueViolation):
        db.run_transaction(lambda transaction: transaction.put(users.name, "b", user("a")))
    # A stream is stored with a request of its own.
    stream = io.BytesIO((user("a") + " " * 2**23).encode())
    with pytest.raises(DocumentsRejected, match="2 of 3") as raised:
        users.put_many([("b", user("a")), ("c", user("c")), ("d", stream)])
    assert {it.name: type(it.error) for it in raised.value.rejected} == {"b": UniqueViolation, "d": UniqueViolation}
    with pytest.raises(UniqueViolation):
        db.update(f"replace value of node doc('{users.name}/c')//email with 'a'")
    assert {it.name: users.get(it.name).text for it in users.list()} == {"a": user("a"), "c": user("c")}


def test_a_wait_ends_when_existing_documents_fail_the_build(db: Client, container_name: str) -> None:
    users = db.create_container(container_name)
    users.put_many({"first.xml": user("a"), "second.xml": user("a")})
    with pytest.raises(UniqueViolation, match=r"'emails' failed: .*(first|second)\.xml") as raised:
        users.create_index("emails", "email", scope="unique", wait=True)
    (index,) = users.indexes()
    assert index.state == "failed"
    assert index.failure is not None
    assert index.failure in raised.value.message
    with pytest.raises(SchemaViolation, match="'numbers' failed"):
        users.create_index("numbers", "email as number", scope="global", wait=True)
    users.put("third.xml", '<n xmlns="urn:it\'s">one</n>')
    with pytest.raises(SchemaViolation) as unfit:
        users.create_index("Q{urn:it's}n as number", scope="global", wait=True)
    assert shlex.split(str(unfit.value).partition("index rebuild ")[2]) == [users.name, "Q{urn:it's}n"]
    assert users.create_index("any", "user/email", scope="global", wait=True).definition == "any: user/email global"


def test_an_invalid_scope_creates_no_index(db: Client, container_name: str) -> None:
    users = db.create_container(container_name)
    with pytest.raises(ValueError, match="scope must be"):
        users.create_index("email", scope="Unique")  # type: ignore[arg-type]
    for definition in ("", " ", "email, ", "t:"):
        with pytest.raises(ValueError, match="incomplete"):
            users.create_index("emails", definition, scope="unique")
    with pytest.raises(InvalidArgument, match="cannot be global or unique"):
        users.create_index("words", "note as text", scope="global")
    assert users.indexes() == []
