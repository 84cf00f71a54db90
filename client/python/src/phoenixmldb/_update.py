"""Runs an updating query in a transaction that the server begins and commits, which takes one request."""

from collections.abc import Mapping
from typing import Any

from ._connection import Connection
from ._http import Response
from ._queries import Variables, query_request, receive_result
from ._result import Result
from ._retry import Effect
from .errors import OutcomeUnknown
from .models import Isolation


async def try_autocommit(
    connection: Connection, query: str, variables: Variables | None, isolation: Isolation, options: Mapping[str, Any]
) -> Result | None:
    """Returns None if the update needs an explicit transaction, and no delivery of this request can apply it.

    An error never shows that, because a proxy may have repeated the request. An empty commit under its write ID does.
    """
    # Without retries, only a transaction ID can reveal the outcome after a lost response.
    if connection.settings.max_retries == 0:
        return None
    request = query_request("update", query, variables, options, defaults={"isolation": isolation})
    query_timeout_s = request.timeout_s or connection.settings.timeout_s
    # A node skips an update whose result it could not replay.
    request = request._replace(
        parameters={**request.parameters, "timeout": f"{round(query_timeout_s * 1000)}ms", "replayable": True},
        effect=Effect.AUTOCOMMIT,
        # The client outwaits the server, whose timeout proves that the attempt has committed nothing.
        timeout_s=query_timeout_s + connection.settings.timeout_s,
        attempt_s=query_timeout_s,
    )
    result, is_omitted = await connection.call(request, _receive)
    if not is_omitted:
        return result
    if result.summary.documents_changed == 0:
        return None
    message = "the update was committed, but its response was lost, and its result is no longer stored"
    advice = "do not repeat it; read the documents instead"
    raise OutcomeUnknown("OUTCOME_UNKNOWN", message, advice, {"committed": "true"}, "ask")


async def _receive(response: Response) -> tuple[Result, bool]:
    return await receive_result(response), "phoenixml-result-omitted" in response.headers
