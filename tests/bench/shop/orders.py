"""The documents of a shop. Each is a function of its number, so every expected answer can be computed."""

import itertools
from typing import Any

Document = dict[str, Any]

ORDERS_PER_CUSTOMER = 50
PAGE_ORDERS = 20

_STATES = ("open", "paid", "packed", "shipped", "returned")
_WORDS = ["".join(parts) for parts in itertools.product(("ba", "do", "gu", "ke", "mi", "no", "ra", "su"), repeat=3)]


def order_name(number: int) -> str:
    return f"o{number:09}.json"


def customer_name(number: int) -> str:
    return f"c{number:09}.json"


def customer_id(number: int) -> str:
    return f"c{number}"


def _scrambled(number: int) -> int:
    """The factor is odd, so no two numbers below 2**32 have the same result."""
    return number * 2_654_435_761 % 2**32


def _words(seed: int, count: int) -> str:
    return " ".join(_WORDS[(seed >> place % 20) * (place + 1) % len(_WORDS)] for place in range(count))


def order(number: int, customers: int) -> Document:
    """About 700 bytes as JSON. Higher numbers are newer."""
    seed = _scrambled(number)
    products = [(seed >> line) % 10_000 for line in range(4)]
    return {
        "id": f"N-{seed:08x}",
        "customer": customer_id(number % customers),
        "placed": 1_000_000_000 + number,
        "status": _STATES[seed % len(_STATES)],
        "revision": 0,
        "address": {"street": _words(seed, 2), "city": _words(seed + 1, 1)},
        "note": _words(seed, 30),
        "lines": [
            {"sku": f"s{product}", "quantity": 1 + product % 5, "price": product % 900, "label": _words(product, 4)}
            for product in products
        ],
    }


def customer(number: int) -> Document:
    return {"id": customer_id(number), "name": _words(_scrambled(number), 2), "orders": 0}
