"""The schemas and default namespaces of containers."""

import pytest

from harness import Cluster
from phoenixmldb import Client, DocumentsRejected, SchemaViolation, SchemaWarning

SCHEMA = "<schema xmlns='http://www.w3.org/2001/XMLSchema'><element name='n' type='int'/></schema>"


def test_violations_and_warnings_reach_the_writer(shared_cluster: Cluster, container_name: str) -> None:
    with Client(shared_cluster.endpoints) as db:
        db.create_container(f"{container_name}-s").put("n.xsd", SCHEMA)
        numbers = db.create_container(container_name, xml_schema=f"{container_name}-s/n.xsd", namespaces={"t": "urn:t"})
        assert numbers.put("a.xml", "<n>1</n>").warnings == ()
        with pytest.raises(SchemaViolation) as raised:
            numbers.put("b.xml", "<n>x</n>")
        assert [(it.path, it.line) for it in raised.value.violations] == [("/n", 1)]
        with pytest.raises(DocumentsRejected) as load:
            numbers.put_many({"b.xml": "<n>x</n>"})
        (rejected,) = load.value.rejected
        assert isinstance(rejected.error, SchemaViolation)
        assert rejected.error.violations == raised.value.violations

        assert db.update_container(container_name, validation_mode="warn").namespaces == {"t": "urn:t"}
        assert numbers.put("b.xml", "<n>x</n>").warnings == raised.value.violations
        with pytest.warns(SchemaWarning, match="/c: /n"):
            numbers.put_many({"c": "<n>x</n>"})
        with pytest.warns(SchemaWarning, match="/d: /n"):
            db.copy_document(container_name, "c", "d")
        assert [report.name for report in numbers.validate()] == ["b.xml", "c", "d"]

        info = db.update_container(container_name, xml_schema=None, namespaces=None)
        assert (info.xml_schema, info.validation_mode, info.namespaces) == (None, None, {})


def test_a_patch_takes_a_dict_and_reports_warnings(shared_cluster: Cluster, container_name: str) -> None:
    with Client(shared_cluster.endpoints) as db:
        db.create_container(f"{container_name}-s").put("n.json", {"required": ["n"]})
        numbers = db.create_container(container_name, json_schema=f"{container_name}-s/n.json", validation_mode="warn")
        numbers.put("a.json", {"n": 1})
        assert numbers.patch("a.json", {"m": [2]}).warnings == ()
        patched = numbers.patch("a.json", {"n": None})
        document = numbers.get("a.json")
        assert (document.json(), document.version, len(patched.warnings)) == ({"m": [2]}, patched.version, 1)
        with pytest.raises(TypeError, match="dict or JSON text"):
            numbers.patch("a.json", [1])  # type: ignore[arg-type]
