"""One client of the shop: its requests, and the check of their answers."""

import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

from measuring import expect
from orders import PAGE_ORDERS, Document, customer, customer_id, customer_name, order, order_name
from system import Session

T = TypeVar("T")

READ_BACK_BATCH = 500


@dataclass(frozen=True)
class Shop:
    """The documents that are loaded."""

    orders: list[Document]
    customers: int


class Shopper:
    """Each client writes documents of its own, so it knows their content, and transactions never conflict."""

    def __init__(self, shop: Shop, session: Session, place: int, clients: int) -> None:
        self.session = session
        self.timings: list[tuple[float, float]] = []
        """When each request began and ended, on the monotonic clock that all processes share."""
        self._shop = shop
        self._random = random.Random(place)
        self._own_orders = range(place, len(shop.orders), clients)
        self._own_customers = range(place, shop.customers, clients)
        self._new_numbers = iter(range(len(shop.orders) + place, 2**32, clients))
        self._written: dict[str, dict[str, Document]] = {"orders": {}, "customers": {}}

    def _timed(self, request: Callable[..., T], *arguments: object) -> T:
        begun = time.monotonic()
        answer = request(*arguments)
        self.timings.append((begun, time.monotonic()))
        return answer

    def _new_order(self) -> tuple[str, Document]:
        number = next(self._new_numbers)
        name, new = order_name(number), order(number, self._shop.customers)
        self._written["orders"][name] = new
        return name, new

    def get(self) -> None:
        number = self._random.randrange(len(self._shop.orders))
        expect(self._timed(self.session.get, order_name(number)), self._shop.orders[number], "a get")

    def lookup(self) -> None:
        wanted = self._random.choice(self._shop.orders)
        expect(self._timed(self.session.lookup, wanted["id"]), [wanted], "a lookup")

    def page(self) -> None:
        number = self._random.randrange(self._shop.customers)
        newest = self._shop.orders[number :: self._shop.customers][::-1][:PAGE_ORDERS]
        expect(self._timed(self.session.page, customer_id(number)), newest, "a page")

    def put(self) -> None:
        self._timed(self.session.put, *self._new_order())

    def patch(self) -> None:
        number = self._random.choice(self._own_orders)
        name = order_name(number)
        old = self._written["orders"].get(name, self._shop.orders[number])
        self._written["orders"][name] = old | {"revision": old["revision"] + 1}
        self._timed(self.session.patch, name, old["revision"] + 1)

    def transaction(self) -> None:
        number = self._random.choice(self._own_customers)
        name = customer_name(number)
        old = self._written["customers"].get(name) or customer(number)
        self._written["customers"][name] = old | {"orders": old["orders"] + 1}
        expect(self._timed(self.session.place, name, *self._new_order()), old, "a read in a transaction")

    def read_back(self) -> None:
        """Checks every document that this client has written."""
        for container, written in self._written.items():
            names = sorted(written)
            for first in range(0, len(names), READ_BACK_BATCH):
                batch = names[first : first + READ_BACK_BATCH]
                found = self.session.get_many(container, batch)
                expect(len(found), len(batch), f"a count of written {container}")
                for name, document in zip(batch, found, strict=True):
                    expect(document, written[name], f"a read of the written {container}/{name}")


# The reads expect the loaded documents, so they come first.
REQUESTS: dict[str, Callable[[Shopper], None]] = {
    "get": Shopper.get,
    "lookup": Shopper.lookup,
    "page": Shopper.page,
    "put": Shopper.put,
    "patch": Shopper.patch,
    "transaction": Shopper.transaction,
}
