"""The decisions behind routing and retries that scripted nodes cannot show."""

import functools
from collections.abc import Callable

from phoenixmldb import TransactionConflict
from phoenixmldb._homes import callback_kind
from phoenixmldb._retry import TransactionRetries

CONFLICT = TransactionConflict("TXN_CONFLICT", "scripted", "retry")


def test_closures_and_partials_of_one_function_share_a_home() -> None:
    def adding(amount: int) -> Callable[[int], int]:
        return lambda number: number + amount

    assert callback_kind(adding(1)) == callback_kind(adding(2)) == callback_kind(functools.partial(adding(3)))
    assert callback_kind(adding(1)) != callback_kind(adding)


def test_only_the_first_retry_after_a_conflict_has_no_pause() -> None:
    retries = TransactionRetries(3, 0)
    first, second, third, fourth = (retries.delay_after(CONFLICT) for _ in range(4))
    assert (first, fourth) == (0, None)
    assert 0 < (second or 0) < (third or 0)
    assert TransactionRetries(0, 0).delay_after(CONFLICT) is None
