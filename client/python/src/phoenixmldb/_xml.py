"""XML elements, from lxml if it is installed and otherwise from the standard library."""

import copy
import functools
import importlib
import re
import sys
from typing import Any
from xml.etree import ElementTree

from . import _element_tree, _prolog

_UNESCAPED_SECTION = re.compile(rf"{_prolog.COMMENT_OR_INSTRUCTION}|(<!\[CDATA\[.*?]]>)", re.DOTALL)
_PLAIN_ELEMENT = re.compile(r'<(?![!?])[^<>"]*+(?:"[^"]*+"[^<>"]*+)*+>([^<&]*+)</[^<>]*+>')


@functools.cache
def _lxml() -> Any:
    try:
        return importlib.import_module("lxml.etree")
    except ImportError:
        return None


@functools.cache
def _lxml_parser_class() -> Any:
    """A tree keeps a reference to its parser, which is the only place where lxml can carry data for a document."""
    return type("Parser", (_lxml().XMLParser,), {})


def parse(content: bytes) -> Any:
    """Returns the root element. Neither parser reads external entities or DTDs."""
    if (etree := _lxml()) is None:
        return _element_tree.parse(content)
    # The server has already enforced its own limits on depth and text size, which exceed those of lxml.
    parser = _lxml_parser_class()(resolve_entities=False, no_network=True, huge_tree=True, encoding="utf-8")
    root = etree.fromstring(content, parser)
    if (dtd := root.getroottree().docinfo.internalDTD) is not None:
        # lxml discards the references to parameter entities.
        parser.original_doctypes = {_identity(dtd): _prolog.of(content.decode()).doctype}
    return root


def parse_fragment(markup: str) -> Any:
    """Returns an element around the markup of any node. A document node can have text and several elements."""
    return parse(f"<fragment>{markup}</fragment>".encode())


def string_value(element: Any) -> str:
    """It uses no recursion, because documents may be nested more deeply than Python allows."""
    parts = []
    pending = [element]
    while pending:
        if isinstance(node := pending.pop(), str):
            parts.append(node)
        elif isinstance(node.tag, str):
            parts.append(node.text or "")
            pending += [part for child in reversed(node) for part in (child.tail or "", child)]
    return "".join(parts)


def plain_text(markup: str) -> str | None:
    """The text of a serialized element that needs no parser, which is much slower."""
    return plain[1] if (plain := _PLAIN_ELEMENT.fullmatch(markup)) else None


def text_of(markup: str) -> str:
    """The string value of an element or document that the server has serialized."""
    return plain_text(markup) or string_value(parse_fragment(markup))


def is_element(value: object) -> bool:
    etree = sys.modules.get("lxml.etree")
    return isinstance(value, ElementTree.Element) or (etree is not None and isinstance(value, etree._Element))


def is_tree(value: object) -> bool:
    etree = sys.modules.get("lxml.etree")
    return isinstance(value, ElementTree.ElementTree) or (etree is not None and isinstance(value, etree._ElementTree))


def serialize(node: Any, *, as_document: bool) -> str:
    if isinstance(node, ElementTree.ElementTree | ElementTree.Element):
        element = node.getroot() if isinstance(node, ElementTree.ElementTree) else node
        if element is None:
            raise ValueError("the ElementTree has no root element")
        return _element_tree.serialize(element, as_document=as_document)
    root = node.getroot() if is_tree(node) else node
    if as_document and root is not None and root.getroottree().getroot() is root:
        # Keeps the DOCTYPE, and the comments around the root element, of a document that is stored again.
        return _lxml_document(root.getroottree())
    return _lxml_text(node)


def _lxml_text(node: Any) -> str:
    text = str(sys.modules["lxml.etree"].tostring(node, encoding="unicode", with_tail=False))
    if "\r" not in text:
        return text
    # A parser would turn a carriage return in a CDATA section into a line feed.
    return _UNESCAPED_SECTION.sub(lambda it: it[0].replace("\r", "]]>&#13;<![CDATA[") if it[1] else it[0], text)


def _lxml_document(tree: Any) -> str:
    etree = sys.modules["lxml.etree"]
    text = _lxml_text(tree)
    dtd = tree.docinfo.internalDTD
    # The DOCTYPE of an HTML document need not be well-formed XML.
    if dtd is None or isinstance(tree.parser, etree.HTMLParser):
        return text
    before, doctype, _ = _prolog.of(text)
    if doctype:
        rest = text[len(before) + len(doctype) :]
    else:
        # lxml writes a DOCTYPE only before a node with the same local name, which a root such as rdf:RDF never has.
        namesake = etree.Entity(dtd.name)
        duplicate = copy.deepcopy(tree)
        duplicate.getroot().append(namesake)
        before, doctype, _ = _prolog.of(_lxml_text(etree.ElementTree(namesake)))
        rest = text[len(before) :]
    originals: dict[object, str] = getattr(tree.parser, "original_doctypes", {})
    declaration = '<?xml version="1.0" standalone="yes"?>' if tree.docinfo.standalone else ""
    return declaration + before + originals.get(_identity(dtd), doctype) + rest


def _identity(dtd: Any) -> tuple[str | None, ...]:
    """The parts of a DOCTYPE that a program can change through lxml."""
    return dtd.name, dtd.external_id, dtd.system_url
