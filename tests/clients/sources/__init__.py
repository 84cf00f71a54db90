"""The property that every client must have: each kind of source stores everything that it holds.

A client stores each file once for each kind of source, as KIND/FILE. `assert_stored` compares these documents with the
one that the bytes of the file store.
"""

import enum
import functools
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any
from xml.parsers import expat

import pytest

from harness import Cluster
from phoenixmldb import Client

SAMPLES = Path(__file__).parent / "samples"
REAL_FILES = Path(__file__).resolve().parents[4] / "shared/files"

Event = tuple[Any, ...]


class Holds(enum.Enum):
    """The part of a file that a kind of source holds. An element includes the namespaces in scope."""

    DOCUMENT = enum.auto()
    ROOT = enum.auto()
    ROOT_WITHOUT_PREFIXES = enum.auto()
    CHILD = enum.auto()
    """The first child element of the root."""
    CHILD_WITH_USED_PREFIXES = enum.auto()


def copy_files(directory: Path) -> list[Path]:
    """Provides the samples, and the real files if they exist."""
    copies = []
    for file in sorted([*SAMPLES.glob("*"), *REAL_FILES.glob("*")]):
        if file.suffix in (".tsv", ".md"):
            continue
        content = file.read_bytes()
        # JATS declares this prefix in its DTD. The server knows that, but the parsers that build the sources do not.
        if b" xlink:" in content and b"xmlns:xlink" not in content:
            content = re.sub(rb"<article\b", b'<article xmlns:xlink="http://www.w3.org/1999/xlink"', content, count=1)
        copies.append(directory / file.name)
        copies[-1].write_bytes(content)
    return copies


def assert_stored(cluster: Cluster, container: str, files: Sequence[Path], kinds: Mapping[str, Holds]) -> None:
    differences = []
    with Client(cluster.connection_string) as client:
        documents = client.container(container)
        for file in files:
            documents.put(f"expected/{file.name}", file.read_bytes())
            reference = _events(documents.get(f"expected/{file.name}").content)
            for kind, holds in kinds.items():
                expected = _part(reference, holds, depth=2 if holds.name.startswith("CHILD") else 1)
                actual = _part(_events(documents.get(f"{kind}/{file.name}").content), holds, depth=1)
                if actual != expected:
                    first = next(p for p in zip([*expected, "end"], [*actual, "end"], strict=False) if p[0] != p[1])
                    differences.append(f"{kind}/{file.name}: expected {first[0]!s:.300}, found {first[1]!s:.300}")
    assert not differences, "\n".join(differences)
    if not any(REAL_FILES.glob("*")):
        pytest.skip(f"THE REAL XML FILES WERE NOT TESTED, because {REAL_FILES} is missing; the samples passed")


# Most kinds store the same bytes.
@functools.lru_cache(maxsize=16)
def _events(content: bytes) -> list[Event]:
    """Ignores only the order of attributes, the choice between equivalent prefixes, and the layout of the DOCTYPE."""
    events: list[Event] = []
    scopes: list[dict[str, str]] = [{}]
    declared: dict[str, str] = {}

    def start(name: str, attributes: dict[str, str]) -> None:
        scopes.append({prefix: uri for prefix, uri in (scopes[-1] | declared).items() if uri})
        declared.clear()
        events.append(("start", name, attributes, scopes[-1]))

    def end(_: str) -> None:
        scopes.pop()
        events.append(("end",))

    parser = expat.ParserCreate(namespace_separator=" ")
    parser.buffer_text, parser.buffer_size = True, len(content)
    parser.StartElementHandler, parser.EndElementHandler = start, end
    parser.StartNamespaceDeclHandler = lambda prefix, uri: declared.update({prefix or "": uri})
    # The last argument tells an empty internal subset from none.
    parser.StartDoctypeDeclHandler = lambda *arguments: events.append(("doctype", *arguments[:-1]))
    for kind in (
        *("XmlDecl", "ElementDecl", "AttlistDecl", "EntityDecl", "NotationDecl"),
        *("CharacterData", "Comment", "ProcessingInstruction"),
    ):
        setattr(parser, f"{kind}Handler", lambda *arguments, kind=kind: events.append((kind, *arguments)))
    parser.Parse(content, True)
    return events


def _part(events: list[Event], holds: Holds, *, depth: int) -> list[Event]:
    if holds is Holds.DOCUMENT:
        # lxml writes notations first.
        return sorted(events, key=lambda event: event[0] != "NotationDecl")
    element = _first_element(events, depth)
    if holds is Holds.ROOT_WITHOUT_PREFIXES:
        return [event[:3] for event in element]
    if holds is Holds.CHILD_WITH_USED_PREFIXES:
        values = [" ".join(event[2].values()) for event in element if event[0] == "start"]
        values += [event[1] for event in element if event[0] == "CharacterData"]
        used = {"", *re.findall(r"[^\W\d][\w.-]*", " ".join(values))}
        return [
            (*event[:3], {p: uri for p, uri in event[3].items() if p in used}) if event[0] == "start" else event
            for event in element
        ]
    return element


def _first_element(events: list[Event], depth: int) -> list[Event]:
    start = [index for index, event in enumerate(events) if event[0] == "start"][depth - 1]
    level = 0
    for index in range(start, len(events)):
        level += {"start": 1, "end": -1}.get(events[index][0], 0)
        if level == 0:
            return events[start : index + 1]
    raise AssertionError("the element has no end")
