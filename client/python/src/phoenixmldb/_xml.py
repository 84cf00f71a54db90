"""XML elements, from lxml if it is installed and otherwise from the standard library."""

import copy
import functools
import importlib
import sys
from typing import Any
from xml.etree import ElementTree


@functools.cache
def _lxml() -> Any:
    try:
        return importlib.import_module("lxml.etree")
    except ImportError:
        return None


def parse(content: bytes) -> Any:
    """Returns the root element. Neither parser reads external entities or DTDs."""
    if (etree := _lxml()) is not None:
        # The server has already enforced its own limits on depth and text size, which exceed those of lxml.
        parser = etree.XMLParser(resolve_entities=False, no_network=True, huge_tree=True, encoding="utf-8")
        return etree.fromstring(content, parser)
    builder = ElementTree.TreeBuilder(insert_comments=True, insert_pis=True)
    return ElementTree.fromstring(content, ElementTree.XMLParser(target=builder, encoding="utf-8"))


def is_element(value: object) -> bool:
    etree = sys.modules.get("lxml.etree")
    return isinstance(value, ElementTree.Element) or (etree is not None and isinstance(value, etree._Element))


def is_tree(value: object) -> bool:
    etree = sys.modules.get("lxml.etree")
    return isinstance(value, ElementTree.ElementTree) or (etree is not None and isinstance(value, etree._ElementTree))


def serialize(node: Any, *, as_document: bool) -> str:
    if isinstance(node, ElementTree.ElementTree | ElementTree.Element):
        element = copy.copy(node.getroot() if isinstance(node, ElementTree.ElementTree) else node)
        if element is None:
            raise ValueError("the ElementTree has no root element")
        element.tail = None
        # ElementTree leaves carriage returns in text unescaped, and a parser would turn them into line feeds.
        return ElementTree.tostring(element, encoding="unicode").replace("\r", "&#13;")
    if as_document and is_element(node) and node.getroottree().getroot() is node:
        # Keeps the DOCTYPE, and the comments around the root element, of a document that is stored again.
        node = node.getroottree()
    return str(sys.modules["lxml.etree"].tostring(node, encoding="unicode", with_tail=False))
