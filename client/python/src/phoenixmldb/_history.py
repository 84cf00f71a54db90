"""Restores earlier versions of documents, and encodes the periods of history and expiry."""

import base64
import json
from datetime import timedelta

from . import _documents as documents
from . import _limits as limits
from ._connection import Connection
from ._content import Body
from ._http import Request
from ._labels import LABEL_KEY
from ._retry import Effect
from .errors import DocumentNotFound


def period_ms(name: str, period: timedelta) -> int:
    if not isinstance(period, timedelta):
        raise TypeError(f"{name} must be a timedelta, not {type(period).__name__}")
    if period and period < timedelta(seconds=1):
        raise ValueError(f"{name} must be at least one second, or timedelta(0) to turn it off, not {period}")
    return period // timedelta(milliseconds=1)


async def revert(connection: Connection, container: str, name: str, version: int, if_version: int | None) -> int:
    if if_version is None:
        try:
            if_version = (await documents.get_info(connection, container, name, {})).version
        except DocumentNotFound:
            if_version = 0
    old = await documents.get(connection, container, name, {"at": int(version), "consistency": "strong"})
    # A revert must not publish a document. An existing one keeps its label, and a deleted one gets its last label.
    metadata = {key: value for key, value in old.metadata.items() if key != LABEL_KEY}
    label = None
    if int(if_version) == 0:
        newest = documents.read_request(container, "history", name, {}).with_parameters(limit=1)
        versions = (await connection.json(newest))["versions"]
        label = versions[0].get("label") if versions else old.label
    if len(json.dumps(metadata)) <= limits.METADATA_HEADER_BYTES_MAX:
        info = await documents.put(
            connection, container, name, Body(old.content), metadata, if_version, old.media_type, label
        )
        return info.version

    # A batch carries the metadata in its body.
    put = {
        "op": "put",
        "container": container,
        "name": name,
        "contentBase64": base64.b64encode(old.content).decode(),
        "metadata": metadata,
        "ifVersion": str(if_version),
        **({"mediaType": old.media_type} if old.media_type else {}),
        **({"label": label} if label else {}),
    }
    body = json.dumps({"operations": [put]}).encode()
    request = Request("POST", "/v1/batch", Effect.WRITE, {}, {"Content-Type": "application/json"}, body)
    return int((await connection.json(request))["commitTimestamp"])
