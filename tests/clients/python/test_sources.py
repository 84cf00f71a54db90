"""XML content is stored with everything that it holds."""

import copy
import io
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from lxml import etree

import sources
from harness import Cluster
from phoenixmldb import Client, Container, Content, _xml
from sources import Holds


@pytest.fixture
def db(single_node: Cluster) -> Iterator[Client]:
    with Client(single_node.endpoints) as client:
        yield client


@pytest.fixture
def container(db: Client, container_name: str) -> Container:
    return db.create_container(container_name)


def without_lxml(container: Container, name: str) -> Any:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(_xml, "_lxml", lambda: None)
        return container.get(name).xml()


def stored(container: Container, content: Content) -> str:
    container.put("stored", content)
    return container.get("stored").text


def test_every_kind_of_source_stores_everything_that_it_holds(
    single_node: Cluster, db: Client, container: Container, xml_files: list[Path]
) -> None:
    kinds: dict[str, Holds] = {}
    for file in xml_files:
        container.put("original", file.read_bytes())
        tree = etree.parse(file, etree.XMLParser(strip_cdata=False))
        # Without the DTD, lxml would leave out the default attributes of an element that is stored alone.
        read = container.get("original").xml()
        standard = without_lxml(container, "original")
        builder = ElementTree.TreeBuilder(insert_comments=True, insert_pis=True)
        variable = db.query("declare variable $v external; serialize($v)", {"v": standard.find("{*}*")}).one()
        contents: dict[str, tuple[Holds, Content]] = {
            "path": (Holds.DOCUMENT, file),
            "file": (Holds.DOCUMENT, io.BytesIO(file.read_bytes())),
            "str": (Holds.DOCUMENT, file.read_bytes().decode(tree.docinfo.encoding)),
            "lxml-tree": (Holds.DOCUMENT, tree),
            "lxml-root": (Holds.DOCUMENT, tree.getroot()),
            "lxml-read": (Holds.DOCUMENT, read),
            "lxml-child": (Holds.CHILD, read.find("{*}*")),
            "standard-tree": (
                Holds.ROOT_WITHOUT_PREFIXES,
                ElementTree.parse(file, ElementTree.XMLParser(target=builder)),
            ),
            "standard-read": (Holds.DOCUMENT, standard),
            "standard-copy": (Holds.DOCUMENT, copy.deepcopy(standard)),
            "standard-child": (Holds.CHILD, standard.find("{*}*")),
            "variable-child": (Holds.CHILD, variable),
        }
        assert container.put_many({f"{kind}/{file.name}": content for kind, (_, content) in contents.items()}) == []
        kinds = {kind: holds for kind, (holds, _) in contents.items()}
    sources.assert_stored(single_node, container.name, xml_files, kinds)


def test_an_edit_keeps_the_exact_doctype(container: Container) -> None:
    doctype = "<!DOCTYPE a [<!ATTLIST b c CDATA 'x&amp;y'> <!ENTITY % more SYSTEM 'missing.ent'> %more;]>"
    container.put("a", f"{doctype}<a/>")
    for root in (container.get("a").xml(), without_lxml(container, "a")):
        root.set("n", "1")
        assert stored(container, root) == f'{doctype}<a n="1"/>'
    root = container.get("a").xml()
    root.getroottree().docinfo.clear()
    assert stored(container, root) == "<a/>"


def test_built_elements_keep_their_names_and_characters(container: Container) -> None:
    container.put("a", '<a xmlns="urn:a" xmlns:ns0="urn:taken"/>')
    root = without_lxml(container, "a")
    ElementTree.SubElement(root, "plain", {"{urn:a}n": "1"})
    ElementTree.SubElement(root, "literal", {"xmlns": "urn:b"})
    parsed = etree.fromstring(stored(container, root))
    assert [element.tag for element in parsed.iter()] == ["{urn:a}a", "plain", "{urn:b}literal"]
    assert (parsed[0].get("{urn:a}n"), parsed.nsmap["ns0"]) == ("1", "urn:taken")

    section = etree.Element("a")
    section.text = etree.CDATA("one\r\ntwo")
    assert etree.fromstring(stored(container, section)).text == "one\r\ntwo"

    deep = ElementTree.fromstring("<a>" * 5000 + "</a>" * 5000)
    assert stored(container, deep).count("<a") == 5000


def test_nodes_that_xml_cannot_represent_are_rejected(container: Container) -> None:
    for node in (ElementTree.Comment("a--><b/><!--c"), ElementTree.ProcessingInstruction("p", "a?>b")):
        root: Any = ElementTree.Element("a")
        root.append(node)
        with pytest.raises(ValueError, match="cannot contain"):
            container.put("a", root)
