"""Decides whether, when and where a failed attempt is retried. This module performs no I/O.

A write that may have been applied ends in OutcomeUnknown. Every other error therefore means that it was not applied.
"""

import enum
import random
from collections.abc import Collection
from dataclasses import dataclass

from . import _limits as limits
from .errors import DeadlineExceeded, OutcomeUnknown, PhoenixmlError, TransactionConflict, Unavailable


class Effect(enum.Enum):
    READ = enum.auto()
    WRITE = enum.auto()
    """Carries a write ID, by which the cluster recognizes a repetition."""
    CONTAINER_WRITE = enum.auto()
    """A write for which CONTAINER_NOT_FOUND comes from the controllers, not from a node with an outdated view."""
    COMMIT = enum.auto()
    """The transaction's ID identifies a repetition."""
    UNREPEATABLE = enum.auto()
    """Sent again only if it certainly had no effect."""
    PATCH = enum.auto()
    """A write in a transaction that the node runs. Its write ID identifies a commit, but a failure is not recorded."""
    AUTOCOMMIT = enum.auto()
    """Like PATCH, for an update. It is also sent again after a conflict, an abort or a timeout."""


class ConnectionFailure(Exception):
    """An attempt ended without a complete response from a node."""

    is_connect_timeout = False

    def __init__(self, reason: str, *, may_have_arrived: bool = True, is_silence: bool = False) -> None:
        super().__init__(reason)
        self.may_have_arrived = may_have_arrived
        self.is_silence = is_silence


class ConnectTimeout(ConnectionFailure):
    is_connect_timeout = True

    def __init__(self) -> None:
        super().__init__("the connection attempt timed out", may_have_arrived=False)


class ResponseTimeout(ConnectionFailure):
    def __init__(self) -> None:
        super().__init__("timed out")


class NodeSkipped(ConnectionFailure):
    """A node failed the check that precedes a request, or refused the request as meant for another cluster."""

    def __init__(self, reason: str, *, is_silence: bool = False, is_connect_timeout: bool = False) -> None:
        super().__init__(reason, may_have_arrived=False, is_silence=is_silence)
        self.is_connect_timeout = is_connect_timeout


class ForeignNode(NodeSkipped):
    def __init__(self) -> None:
        super().__init__("the node belongs to another cluster; to use that cluster, create a new client")


# A node that reports one of these may have applied the request, or may still do so.
_LEAVES_OPEN = {
    "CANCELLED",
    "CONTROL_UNAVAILABLE",
    "DEADLINE_EXCEEDED",
    "INTERNAL",
    "OUTCOME_UNKNOWN",
    "SHARD_UNAVAILABLE",
}

# For an update in its own transaction, a node reports every commit that may have succeeded as OUTCOME_UNKNOWN.
_LEAVES_AUTOCOMMIT_OPEN = {"CANCELLED", "INTERNAL", "OUTCOME_UNKNOWN"}

# After these, such an update can succeed in the new transaction that a repetition gets.
_RESTARTS_AUTOCOMMIT = {"DEADLINE_EXCEEDED", "TXN_NOT_FOUND"}

# These hold for all attempts: the shard has recorded them as the write's outcome, or no node accepts such a write.
_SETTLES_WRITE = {
    "CONTAINER_EXISTS",
    "DOCUMENT_EXISTS",
    "DOCUMENT_NOT_FOUND",
    "INDEX_EXISTS",
    "INVALID_ARGUMENT",
    "MALFORMED_DOCUMENT",
    "SHARD_KEY_AMBIGUOUS",
    "SCHEMA_VIOLATION",
    "SHARD_KEY_MISSING",
    "TOO_LARGE",
    "VERSION_CONFLICT",
}
_SETTLES = {
    Effect.WRITE: _SETTLES_WRITE,
    Effect.CONTAINER_WRITE: _SETTLES_WRITE | {"CONTAINER_NOT_FOUND"},
    Effect.COMMIT: {"TXN_ABORTED", "TXN_CONFLICT", "TXN_TIMEOUT"},
    Effect.UNREPEATABLE: set[str](),
    # A version never returns. After any other failure, a slower attempt can still commit.
    Effect.PATCH: {"VERSION_CONFLICT"},
    Effect.AUTOCOMMIT: set[str](),
}

# FORMING is among them because a load balancer can send several attempts in a row to a node that is restarting.
_TRANSIENT = {"CLOCK_UNAVAILABLE", "FORMING", "OVERLOADED", "SHARD_UNAVAILABLE", "SHUTTING_DOWN"}

# These describe the cluster, which says more than a later node that is merely unreachable.
_OUTAGES = {"CLOCK_UNAVAILABLE", "CONTROL_UNAVAILABLE", "FORMING", "NO_QUORUM", "READ_ONLY", "SHARD_UNAVAILABLE"}

# The node of a transaction is gone, or has restarted.
TRANSACTION_LOST = {"NOT_LEADER", "TXN_NOT_FOUND"}

# Independent of the application's seed, and different in each forked process.
_random = random.SystemRandom()


def is_retryable(error: PhoenixmlError) -> bool:
    return error.retry in ("after", "elsewhere")


def is_turned_away(cause: PhoenixmlError | ConnectionFailure) -> bool:
    """Whether an attempt had no effect, for a reason that may concern only its node."""
    if isinstance(cause, ConnectionFailure):
        return not cause.may_have_arrived
    return cause.code in ("FORMING", "NOT_LEADER", "NO_QUORUM", "SHUTTING_DOWN")


def overload_delay(error: PhoenixmlError) -> float:
    """The shortest delay after OVERLOADED: what the server asks for, plus jitter. It is 0 for any other error."""
    if error.code != "OVERLOADED":
        return 0
    return error.retry_after * (1 + _random.uniform(0, limits.OVERLOAD_JITTER_PERCENT) / 100)


def _is_transient(error: PhoenixmlError) -> bool:
    """Whether the cause is an election, a restart, a switchover or load. With a lost quorum, most nodes are silent."""

    def count(key: str) -> int:
        return sum(map(bool, error.metadata.get(key, "").split(",")))

    if error.code == "STANDBY":
        return is_retryable(error)
    return error.code in _TRANSIENT or (error.code == "NO_QUORUM" and count("answering") > count("silent"))


def _has_lost_quorum(error: PhoenixmlError) -> bool:
    """A node reports the timestamp oracle as unavailable only after it has waited for an election there."""
    return error.code == "CLOCK_UNAVAILABLE" or (error.code == "NO_QUORUM" and not _is_transient(error))


class Backoff:
    """Doubling delays with jitter."""

    def __init__(self, retries: int, first_s: float, longest_s: float) -> None:
        self._retries_left = retries
        self._next_s = first_s
        self._longest_s = longest_s

    def counted(self) -> float | None:
        """Returns the next delay, or None if the retries are used up."""
        if self._retries_left <= 0:
            return None
        self._retries_left -= 1
        return self.uncounted(self._longest_s)

    def uncounted(self, longest_s: float) -> float:
        delay_s = min(self._next_s, longest_s)
        self._next_s = min(self._next_s * 2, self._longest_s)
        return delay_s * (1 + _random.uniform(-limits.JITTER_PERCENT, limits.JITTER_PERCENT) / 100)


@dataclass(frozen=True)
class Attempt:
    """A failed attempt."""

    node: str
    cause: PhoenixmlError | ConnectionFailure
    remaining_s: float
    """The time until the call's deadline."""
    has_leader: bool = False
    """The error names a leader that the client can call."""
    can_resend: bool = True
    """False once a stream that cannot be rewound has been read."""
    is_misrouted: bool = False
    """The node has turned the request away: it is not the expected leader, or another cluster is now the primary."""
    has_untried_node: bool = False
    """Another node, which has not failed recently, has not been tried in this call."""
    is_only_node: bool = False
    is_proxied: bool = False
    """A proxy may have delivered the request to another node first, and withheld that node's response."""


class CallRetries:
    """The retry state of one call."""

    def __init__(
        self,
        effect: Effect,
        max_retries: int,
        timeout_s: float,
        *,
        in_transaction: bool = False,
        may_fall_back: bool = False,
        attempt_s: float = 0,
    ) -> None:
        self._effect = effect
        self._may_fall_back = may_fall_back
        self._attempt_s = attempt_s
        self._attempts = 0
        self._was_relayed = False
        self._no_quorum: PhoenixmlError | None = None
        """The failure of the strong read, once the call has fallen back to a stale one."""
        self.stale_node: str | None = None
        """The node that gets the stale read, once the call has fallen back to one."""
        self._allows_retries = max_retries > 0
        self._timeout_s = timeout_s
        self._in_transaction = in_transaction
        self._backoff = Backoff(max_retries, limits.RETRY_DELAY_S, limits.RETRY_DELAY_MAX_S)
        self._reasons: dict[str, str] = {}
        self._may_be_applied = False
        self._outage: PhoenixmlError | None = None
        self._skipped: set[str] = set()
        self._answers: dict[str, PhoenixmlError] = {}
        """The nodes whose latest attempt ended with an error of their own."""
        self._has_silent_peers = False
        self.connect_timeout_factor = 1
        """Doubles after each connect timeout, because the cause may be an overloaded machine rather than a dead one."""

    @property
    def tried(self) -> Collection[str]:
        return self._reasons.keys()

    @property
    def is_in_doubt(self) -> bool:
        """Whether the call is a write that an earlier attempt may have applied."""
        return self._may_be_applied and self._effect is not Effect.READ

    @property
    def avoided(self) -> Collection[str]:
        """The nodes that the client found silent after the cluster had reported silent ones."""
        return self._skipped if self._has_silent_peers else ()

    def suspects(self, node: str) -> bool:
        """Whether the node must pass a health check first, because a write to a frozen node has an unknown outcome.

        A node that its peer reports as silent may be on the majority side of a partition, so it is not simply skipped.
        """
        return self._has_silent_peers and node not in self._answers

    def delay_after(self, attempt: Attempt) -> float:
        """Returns the seconds to wait before the next attempt, or raises the error that ends the call."""
        cause = attempt.cause
        is_new_node = attempt.node not in self._reasons
        self._attempts += 1
        if isinstance(cause, ConnectionFailure):
            self._reasons[attempt.node] = str(cause)
            self._may_be_applied |= cause.may_have_arrived
            self._answers.pop(attempt.node, None)
            if cause.is_connect_timeout:
                self.connect_timeout_factor = min(2 * self.connect_timeout_factor, limits.CONNECT_TIMEOUT_FACTOR_MAX)
        else:
            self._reasons[attempt.node] = f"{cause.code}: {cause.message}"
            leaves_open = _LEAVES_AUTOCOMMIT_OPEN if self._effect is Effect.AUTOCOMMIT else _LEAVES_OPEN
            self._may_be_applied |= cause.code in leaves_open
            self._answers[attempt.node] = cause
            self._was_relayed |= attempt.is_proxied
            self._skipped.discard(attempt.node)
            self._has_silent_peers |= cause.code == "NO_QUORUM" and bool(cause.metadata.get("silent"))
            if cause.code in _OUTAGES:
                self._outage = cause

        delay_s = self._delay(attempt, is_new_node)
        # An attempt that the deadline cuts off would turn a certain failure into an unknown outcome.
        if delay_s is None or delay_s >= attempt.remaining_s - (0 if self._may_be_applied else self._attempt_s):
            error = self._final_error(cause, is_late=delay_s is not None or attempt.remaining_s <= 0)
            raise error from (cause.__cause__ if error is cause or isinstance(cause, ConnectionFailure) else cause)
        return delay_s

    def without_token(self, error: PhoenixmlError) -> PhoenixmlError:
        """Returns the error that ends the call when the token callback has failed."""
        if self._effect is Effect.READ or not (self._may_be_applied or self._was_relayed):
            return error
        return unknown_outcome(error.message)

    def _delay(self, attempt: Attempt, is_new_node: bool) -> float | None:
        cause = attempt.cause
        if not attempt.can_resend or (self._effect is Effect.UNREPEATABLE and self._may_be_applied):
            return None
        if self._seeks_quorum(attempt) or attempt.is_misrouted:
            return 0
        if isinstance(cause, NodeSkipped) and attempt.node not in self._skipped:
            self._skipped.add(attempt.node)
            return 0
        if isinstance(cause, ConnectionFailure):
            # Detecting the silence has already taken longer than any delay.
            if cause.is_silence and self._allows_retries:
                return 0
            # A node that is down must not end the wait for one that is starting or electing a leader.
            if not cause.may_have_arrived and any(map(_is_transient, self._answers.values())):
                return self._backoff.uncounted(limits.ELECTION_DELAY_MAX_S)
            return self._backoff.counted()
        if cause.code == "STANDBY" and self._may_fall_back and not is_retryable(cause):
            self.stale_node, self._may_fall_back = attempt.node, False
            return 0
        # Each node may redirect once, or two nodes that name each other would be called without a pause.
        if cause.code == "NOT_LEADER" and attempt.has_leader and is_new_node:
            return 0
        if not self._may_succeed_after(cause) or not self._allows_retries:
            return None
        if self._in_transaction and cause.code in TRANSACTION_LOST:
            return None
        if cause.code == "SHUTTING_DOWN" and is_new_node:
            return 0
        transient = _is_transient(cause) or cause.code == "TXN_CONFLICT"
        delay_s = self._backoff.uncounted(limits.ELECTION_DELAY_MAX_S) if transient else self._backoff.counted()
        # A full disk needs an operator, so waiting longer would only delay the error.
        if delay_s is None or cause.code == "READ_ONLY":
            return delay_s
        return max(delay_s, min(cause.retry_after, delay_s * 4), overload_delay(cause))

    def _seeks_quorum(self, attempt: Attempt) -> bool:
        """Whether a read goes on at once: to a node that may have a quorum, or as a stale read if there is none."""
        if self._effect is not Effect.READ or self._in_transaction or self._no_quorum is not None:
            return False
        # A node that is starting or stopping has no quorum to offer either.
        serving = {node: it for node, it in self._answers.items() if it.code not in ("FORMING", "SHUTTING_DOWN")}
        if not serving or not all(map(_has_lost_quorum, serving.values())):
            return False
        if attempt.has_untried_node:
            return True
        if self._may_fall_back and not (attempt.is_only_node and self._attempts < limits.BALANCER_ATTEMPTS):
            self.stale_node, self._no_quorum = serving.popitem()
        return self._may_fall_back

    def _may_succeed_after(self, error: PhoenixmlError) -> bool:
        if self._effect is Effect.AUTOCOMMIT and (error.retry == "transaction" or error.code in _RESTARTS_AUTOCOMMIT):
            return True
        # A repetition either replays the commit that is in doubt, or runs in a new transaction.
        is_in_doubt = self._may_be_applied and self._effect in (Effect.PATCH, Effect.AUTOCOMMIT)
        return is_retryable(error) or (is_in_doubt and (error.retry == "transaction" or error.code in _LEAVES_OPEN))

    def _final_error(self, cause: PhoenixmlError | ConnectionFailure, is_late: bool) -> PhoenixmlError:
        # An error has no place for the stale mark: a document that the minority lacks may well exist.
        if self._no_quorum is not None:
            return self._no_quorum
        reasons = "; ".join(f"{node}: {reason}" for node, reason in self._reasons.items())
        # After these failures, no node has looked for an earlier delivery of the write.
        is_unchecked = isinstance(cause, ConnectionFailure) or is_retryable(cause) or cause.code == "DEADLINE_EXCEEDED"
        if self._effect is not Effect.READ and (self._may_be_applied or (self._was_relayed and is_unchecked)):
            if isinstance(cause, PhoenixmlError) and cause.code in {"OUTCOME_UNKNOWN", *_SETTLES[self._effect]}:
                return cause
            return unknown_outcome(reasons)
        if isinstance(cause, PhoenixmlError):
            return cause
        if self._outage is not None:
            return self._outage
        if is_late:
            message = f"no response within {self._timeout_s:g} s ({reasons})"
            return DeadlineExceeded("DEADLINE_EXCEEDED", message, "check the cluster's status, or raise the timeout")
        advice = "check the addresses and TLS options, and run: phoenixmldb-cluster status"
        return unreachable(f"no node is reachable ({reasons})", advice)


def unknown_outcome(reasons: str) -> OutcomeUnknown:
    message = f"the write may or may not have been applied ({reasons})"
    return OutcomeUnknown("OUTCOME_UNKNOWN", message, "read the data before you repeat the write", retry="ask")


def unreachable(message: str, advice: str) -> Unavailable:
    return Unavailable("UNREACHABLE", message, advice, retry="elsewhere")


class TransactionRetries:
    """Decides whether a failed transaction runs again from the start."""

    def __init__(self, conflict_retries: int, failure_retries: int) -> None:
        self._conflicts = Backoff(conflict_retries, limits.CONFLICT_DELAY_S, limits.CONFLICT_DELAY_MAX_S)
        self._failures = Backoff(failure_retries, limits.RETRY_DELAY_S, limits.RETRY_DELAY_MAX_S)
        self._has_conflicted = False

    def delay_after(self, error: PhoenixmlError) -> float | None:
        if isinstance(error, TransactionConflict):
            delay_s = self._conflicts.counted()
            is_first, self._has_conflicted = not self._has_conflicted, True
            # The first retry needs no pause, because it waits in the server's queue.
            return 0 if is_first and delay_s is not None else delay_s
        if error.retry == "transaction" or is_retryable(error):
            delay_s = self._failures.counted()
            return None if delay_s is None else max(delay_s, overload_delay(error))
        return None
