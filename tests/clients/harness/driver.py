"""Controls a client in another process through the JSON-lines protocol described in tests/clients/README.md."""

import itertools
import json
import subprocess
import threading
from collections.abc import Sequence
from concurrent.futures import Future
from typing import Any

# Longer than any call with all of its retries.
REPLY_TIMEOUT_S = 180


class DriverError(Exception):
    """The client raised an error."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.message = message


class Driver:
    """A driver process. Several threads may call it concurrently."""

    def __init__(self, command: Sequence[str]) -> None:
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8")
        self._ids = itertools.count(1)
        self._replies: dict[int, Future[dict[str, Any]]] = {}
        self._lock = threading.Lock()
        self._reader = threading.Thread(target=self._read_replies, daemon=True)
        self._reader.start()

    def close(self) -> None:
        self._process.kill()
        self._reader.join()
        self._process.communicate()

    def call(self, op: str, **arguments: object) -> dict[str, Any]:
        """Runs one operation and returns its reply, or raises DriverError."""
        assert self._process.stdin is not None
        pending: Future[dict[str, Any]] = Future()
        with self._lock:
            request_id = next(self._ids)
            self._replies[request_id] = pending
            self._process.stdin.write(json.dumps({"id": request_id, "op": op, **arguments}) + "\n")
            self._process.stdin.flush()
        reply = pending.result(REPLY_TIMEOUT_S)
        if "error" in reply:
            raise DriverError(reply["error"]["code"], reply["error"]["message"])
        return reply

    def _read_replies(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            reply = json.loads(line)
            self._replies.pop(reply["id"]).set_result(reply)
        for pending in list(self._replies.values()):
            pending.set_exception(RuntimeError(f"the driver exited with status {self._process.wait()}"))
