"""Parses and serializes ElementTree elements, with the parts of a document that the standard library discards."""

import copy
import itertools
from collections.abc import Mapping
from typing import Any, Self
from xml.etree import ElementTree

from . import _prolog

_XML_NAMESPACE = "http://www.w3.org/XML/1998/namespace"
# A parser turns a literal carriage return into a line feed, and whitespace in an attribute into spaces.
_TEXT_ESCAPES = {"&": "&amp;", "<": "&lt;", ">": "&gt;", "\r": "&#13;"}
_ATTRIBUTE_ESCAPES = _TEXT_ESCAPES | {'"': "&quot;", "\n": "&#10;", "\t": "&#9;"}


class _ParsedElement(ElementTree.Element):
    """An element that remembers its context, so that storing it again loses nothing."""

    namespaces: Mapping[str, str] = {}
    """The prefixes in scope, which QNames in values depend on."""
    prolog = ""
    epilog = ""

    def __deepcopy__(self, memo: dict[int, Any]) -> Self:
        duplicate = type(self)(self.tag, self.attrib)
        duplicate.text, duplicate.tail = self.text, self.tail
        vars(duplicate).update(vars(self))
        duplicate.extend([copy.deepcopy(child, memo) for child in self])
        return duplicate


class _Builder(ElementTree.TreeBuilder):
    def __init__(self) -> None:
        super().__init__(element_factory=_ParsedElement, insert_comments=True, insert_pis=True)
        self._scopes: list[dict[str, str]] = [{}]
        self._declared: dict[str, str] = {}
        self.epilog = ""

    def start_ns(self, prefix: str, uri: str) -> None:
        self._declared[prefix] = uri

    def start(self, tag: Any, attrs: Any, /) -> Any:
        element: Any = super().start(tag, attrs)
        element.namespaces = self._scopes[-1] | self._declared if self._declared else self._scopes[-1]
        self._scopes.append(element.namespaces)
        self._declared.clear()
        self.epilog = ""
        return element

    def end(self, tag: Any, /) -> Any:
        self._scopes.pop()
        return super().end(tag)

    def comment(self, text: str | None, /) -> Any:
        return self._note_if_outside(super().comment(text))

    def pi(self, target: str, text: str | None = None, /) -> Any:
        return self._note_if_outside(super().pi(target, text))

    def _note_if_outside(self, node: Any) -> Any:
        if len(self._scopes) == 1:
            self.epilog += _comment_or_instruction(node)
        return node


def parse(content: bytes) -> Any:
    builder = _Builder()
    root: Any = ElementTree.fromstring(content, ElementTree.XMLParser(target=builder, encoding="utf-8"))
    root.prolog = "".join(_prolog.of(content.decode()))
    root.epilog = builder.epilog
    return root


def serialize(root: Any, *, as_document: bool) -> str:
    text = _Writer(root).write()
    return root.prolog + text + root.epilog if as_document and isinstance(root, _ParsedElement) else text


class _Writer:
    """Unlike ElementTree.tostring, it keeps the prefixes of parsed elements, and does not recurse."""

    def __init__(self, root: Any) -> None:
        self._root = root
        # The prefixes of namespaces that nothing declares. They are declared on the root, as ElementTree does it.
        self._added: dict[str, str] = {}
        self._taken: set[str] = set()
        for element in root.iter():
            self._taken.update(getattr(element, "namespaces", ()), _literal_declarations(element))

    def write(self) -> str:
        parts: list[str] = []
        root_attributes = None
        # Holds markup that is ready, and elements with the prefixes in scope around them.
        pending: list[str | tuple[Any, Mapping[str, str]]] = [(self._root, {"xml": _XML_NAMESPACE})]
        while pending:
            if isinstance(item := pending.pop(), str):
                parts.append(item)
                continue
            element, scope = item
            if element.tag in (ElementTree.Comment, ElementTree.ProcessingInstruction):
                parts.append(_comment_or_instruction(element))
                continue
            if element.tag is not None:
                name, attributes, scope = self._start_tag(element, scope)
                parts.append(f"<{name}{attributes}")
                root_attributes = root_attributes or len(parts)
                if element.text or len(element):
                    parts.append(">")
                    pending.append(f"</{name}>")
                else:
                    parts.append(" />")
            if element.text:
                parts.append(self._value(element.text, scope, _TEXT_ESCAPES))
            for child in reversed(element):
                if child.tail:
                    pending.append(self._value(child.tail, scope, _TEXT_ESCAPES))
                pending.append((child, scope))
        parts.insert(root_attributes or 0, _declarations(self._added))
        return "".join(parts)

    def _start_tag(self, element: Any, outer: Mapping[str, str]) -> tuple[str, str, Mapping[str, str]]:
        tag = element.tag.text if isinstance(element.tag, ElementTree.QName) else element.tag
        wanted = dict(getattr(element, "namespaces", {}))
        if not _string(tag).startswith("{"):
            wanted[""] = ""
        literal = _literal_declarations(element)
        declared = {p: uri for p, uri in wanted.items() if outer.get(p, "") != uri and p not in literal}
        scope = outer
        if declared or literal:
            # A literal xmlns attribute is meant to apply to unqualified tags, so they must not undeclare it.
            scope = {**outer, **declared, **{prefix: uri if prefix else "" for prefix, uri in literal.items()}}
        name = self._name(tag, scope, is_tag=True)
        attributes = "".join(
            f' {self._name(key, scope)}="{self._value(value, scope, _ATTRIBUTE_ESCAPES)}"'
            for key, value in element.items()
        )
        return name, _declarations(declared) + attributes, scope

    def _value(self, value: object, scope: Mapping[str, str], escapes: Mapping[str, str]) -> str:
        return _escape(self._name(value, scope) if isinstance(value, ElementTree.QName) else _string(value), escapes)

    def _name(self, name: object, scope: Mapping[str, str], *, is_tag: bool = False) -> str:
        text = name.text if isinstance(name, ElementTree.QName) else _string(name)
        if not text.startswith("{"):
            return text
        uri, local = text[1:].rsplit("}", 1)
        if not uri or (is_tag and scope.get("") == uri):
            return local
        for prefix, bound in itertools.chain(scope.items(), self._added.items()):
            if bound == uri and (prefix or (is_tag and "" in self._added)):
                return f"{prefix}:{local}" if prefix else local
        # ElementTree has no public way to read what register_namespace has recorded.
        registered = getattr(ElementTree, "_namespace_map", {}).get(uri)
        preferred = [registered] if registered or (registered == "" and is_tag) else []
        candidates = itertools.chain(preferred, (f"ns{number}" for number in itertools.count(len(self._added))))
        prefix = next(prefix for prefix in candidates if prefix not in self._taken)
        self._taken.add(prefix)
        self._added[prefix] = uri
        return f"{prefix}:{local}" if prefix else local


def _literal_declarations(element: Any) -> dict[str, str]:
    """Programs declare prefixes by setting xmlns attributes, which ElementTree treats like any other."""
    attributes = ((key, uri) for key, uri in element.items() if isinstance(key, str))
    return {key.partition(":")[2]: uri for key, uri in attributes if key.partition(":")[0] == "xmlns"}


def _declarations(namespaces: Mapping[str, str]) -> str:
    return "".join(
        f' xmlns{":" if prefix else ""}{prefix}="{_escape(uri, _ATTRIBUTE_ESCAPES)}"'
        for prefix, uri in namespaces.items()
    )


def _comment_or_instruction(node: Any) -> str:
    text = node.text or ""
    if node.tag is ElementTree.Comment:
        if "--" in text or text.endswith("-"):
            raise ValueError('an XML comment cannot contain "--" or end with "-"; change or remove it')
        return f"<!--{text}-->"
    if "?>" in text:
        raise ValueError('a processing instruction cannot contain "?>"; change or remove it')
    return f"<?{text}?>"


def _string(value: object) -> str:
    if not isinstance(value, str):
        raise TypeError(f"cannot serialize {value!r} as XML, because it is not a string")
    return value


def _escape(text: str, escapes: Mapping[str, str]) -> str:
    for character, reference in escapes.items():
        text = text.replace(character, reference)
    return text
