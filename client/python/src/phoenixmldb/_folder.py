"""Reads the folder of an application, by the same rules as ``phoenixmldb-cluster deploy``."""

import base64
import hashlib
import json
import os
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, TypeAlias

from . import _limits as limits
from .errors import InvalidArgument, TooLarge

Kind: TypeAlias = Literal["code", "static", "data"]

_MANIFEST = "application.json"
_CODE_EXTENSIONS = (".xqm", ".xq", ".xql", ".xqy", ".xquery")


@dataclass(frozen=True)
class File:
    kind: Kind
    location: Path
    size: int


def _kind(path: str) -> Kind | None:
    if path.startswith("static/"):
        return "static"
    if path.startswith("data/"):
        return "data"
    return "code" if path == _MANIFEST or path.endswith(_CODE_EXTENSIONS) else None


def _link_target(root: Path, link: Path) -> Path | None:
    """Following any other link could publish a hidden or foreign file, or loop."""
    target = Path(os.path.realpath(link))
    is_visible = target.is_relative_to(root) and not any(part[0] == "." for part in target.relative_to(root).parts)
    return target if is_visible and target.is_file() else None


def _setting(root: Path, member: str) -> str | None:
    manifest = _link_target(root, root / _MANIFEST)
    if manifest is None or manifest.stat().st_size > limits.APPLICATION_CODE_BYTES_MAX:
        return None
    try:
        value = json.loads(manifest.read_bytes())[member]
    # The server explains what is wrong with an invalid manifest.
    except (LookupError, TypeError, ValueError, RecursionError):
        return None
    return value if isinstance(value, str) else None


class Folder:
    """The code of an application in memory, and the hashes of its other files. The constructor and `body` block."""

    def __init__(self, path: str | os.PathLike[str], name: str | None) -> None:
        self.files: dict[str, File] = {}
        self.skipped: dict[str, str] = {}
        given = Path(path)
        root = given.resolve(strict=True)
        self._list(root)
        if not self.files:
            message = f"{given} has no {_MANIFEST}, XQuery files, static/ or data/"
            raise InvalidArgument("INVALID_ARGUMENT", message, "pass the folder that contains the application")
        self._check_sizes()
        self._code = {path: file.location.read_bytes() for path, file in self.files.items() if file.kind == "code"}
        self._hashes = {
            path: hashlib.sha256(file.location.read_bytes()).hexdigest()
            for path, file in self.files.items()
            if file.kind != "code"
        }
        declared = _setting(root, "name")
        # The manifest's name takes precedence, so the call would replace an application that was not meant.
        if name is not None and declared not in (None, name):
            message = f"name is {name!r}, but {_MANIFEST} has the name {declared!r}"
            raise InvalidArgument("INVALID_ARGUMENT", message, "omit the argument, or remove the name from the file")
        self.name = declared or name or (root.name if given.name in ("", "..") else given.name)

    def _list(self, root: Path) -> None:
        # Code in the BaseX dialect can read any file of its folder.
        other_files: Kind | None = "static" if _setting(root, "dialect") == "basex" else None
        folders = [root]
        entries = 0
        while folders:
            for entry in sorted(folders.pop().iterdir()):
                entries += 1
                if entries > limits.APPLICATION_ENTRIES_MAX:
                    message = f"the folder has more than {limits.APPLICATION_ENTRIES_MAX} files and subfolders"
                    raise TooLarge("TOO_LARGE", message, "move what is not part of the application elsewhere")
                path = entry.relative_to(root).as_posix()
                if entry.name.startswith("."):
                    self.skipped[path] = "hidden"
                elif (location := _link_target(root, entry) if entry.is_symlink() else entry) is None:
                    self.skipped[path] = "symbolic link that does not lead to a visible file in the folder"
                elif location.is_dir():
                    folders.append(location)
                elif not location.is_file():
                    self.skipped[path] = "not a regular file"
                elif (kind := _kind(path) or other_files) is None:
                    self.skipped[path] = "not XQuery, and outside static/ and data/"
                else:
                    self.files[path] = File(kind, location, location.stat().st_size)

    def _check_sizes(self) -> None:
        def check(what: str, size: int, size_max: int, advice: str) -> None:
            if size > size_max:
                raise TooLarge("TOO_LARGE", f"{what} exceeds the limit of {size_max >> 20} MiB", advice)

        def total(kind: Kind) -> int:
            return sum(file.size for file in self.files.values() if file.kind == kind)

        check("data/", total("data"), limits.APPLICATION_DATA_BYTES_MAX, "load the documents with put_many()")
        check("the code", total("code"), limits.APPLICATION_CODE_BYTES_MAX, "move data from the code into documents")
        for path, file in self.files.items():
            check(path, file.size, limits.STATIC_FILE_BYTES_MAX, "store it as a binary document instead")

    def body(self, uploads: Collection[str]) -> bytes:
        """Returns a request with all code, and with the content of the given files."""
        contents = self._code | {path: self._read_again(path) for path in uploads if path not in self._code}
        files = [
            {"path": path, "base64": base64.b64encode(contents[path]).decode()}
            if path in contents
            else {"path": path, "sha256": self._hashes[path]}
            for path in sorted(self.files)
        ]
        return json.dumps({"files": files}).encode()

    def _read_again(self, path: str) -> bytes:
        content = self.files[path].location.read_bytes()
        if hashlib.sha256(content).hexdigest() != self._hashes[path]:
            raise InvalidArgument("INVALID_ARGUMENT", f"{path} changed during the deployment", "deploy again")
        return content
