"""The shop on MongoDB, through PyMongo. Even one server is a replica set, because transactions need one."""

import contextlib
import functools
import shutil
import signal
import socket
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path

import pymongo
from pymongo.client_session import ClientSession
from pymongo.read_concern import ReadConcern

from harness import free_ports, wait_until
from measuring import BenchmarkError
from orders import PAGE_ORDERS, Document
from system import Servers, peer_process


def program() -> str:
    if (found := shutil.which("mongod")) is None:
        raise BenchmarkError("mongod is not on the PATH; install MongoDB, or micromamba so that this script can")
    return found


def _connect(port: int) -> pymongo.MongoClient[Document]:
    return pymongo.MongoClient(
        "127.0.0.1", port, directConnection=True, w="majority", journal=True, readConcernLevel="majority"
    )


def _content(document: Document | None) -> Document:
    """Removes the name here, because a projection would cost the server time."""
    if document is None:
        raise BenchmarkError("MongoDB has not found a stored document")
    del document["_id"]
    return document


class MongoDbSession:
    def __init__(self, port: int) -> None:
        self._client = _connect(port)
        self._orders, self._customers = self._client.shop.orders, self._client.shop.customers

    def load(self, container: str, documents: Mapping[str, Document]) -> None:
        self._client.shop[container].insert_many({"_id": name, **document} for name, document in documents.items())

    def create_indexes(self) -> None:
        self._orders.create_indexes([pymongo.IndexModel("id"), pymongo.IndexModel(["customer", "placed"])])

    def get(self, name: str) -> Document:
        return _content(self._orders.find_one({"_id": name}))

    def lookup(self, order_id: str) -> list[Document]:
        return list(map(_content, self._orders.find({"id": order_id})))

    def page(self, customer_id: str) -> list[Document]:
        found = self._orders.find({"customer": customer_id}, sort=[("placed", pymongo.DESCENDING)], limit=PAGE_ORDERS)
        return list(map(_content, found))

    def put(self, name: str, order: Document) -> None:
        self._orders.replace_one({"_id": name}, order, upsert=True)

    def patch(self, name: str, revision: int) -> None:
        self._orders.update_one({"_id": name}, {"$set": {"revision": revision}})

    def place(self, customer_name: str, name: str, order: Document) -> Document:
        def work(session: ClientSession) -> Document:
            customer = _content(self._customers.find_one({"_id": customer_name}, session=session))
            counted = customer | {"orders": customer["orders"] + 1}
            self._customers.replace_one({"_id": customer_name}, counted, session=session)
            self._orders.replace_one({"_id": name}, order, upsert=True, session=session)
            return customer

        with self._client.start_session() as session:
            return session.with_transaction(work, read_concern=ReadConcern("snapshot"))

    def get_many(self, container: str, names: list[str]) -> list[Document]:
        found = self._client.shop[container].find({"_id": {"$in": names}}, sort=[("_id", pymongo.ASCENDING)])
        return list(map(_content, found))

    def close(self) -> None:
        self._client.close()


def _accepts(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def start(nodes: int) -> Iterator[Servers]:
    ports, pids = free_ports(nodes), []
    with contextlib.ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="phoenixmldb-bench-")))
        for port in ports:
            data = home / str(port)
            data.mkdir()
            command = [program(), "--dbpath", str(data), "--bind_ip", "127.0.0.1", "--port", str(port)]
            command += ["--nounixsocket", "--replSet", "bench", "--wiredTigerCacheSizeGB", "1"]
            # Neither of the other systems logs slow requests or writes diagnostics to the disk.
            command += ["--slowms", "60000", "--setParameter", "diagnosticDataCollectionEnabled=false"]
            server = peer_process(command, home / f"{port}.log", functools.partial(_accepts, port), signal.SIGKILL)
            pids.append(stack.enter_context(server))
        members = [
            {"_id": place, "host": f"127.0.0.1:{port}", "priority": int(place == 0)} for place, port in enumerate(ports)
        ]
        with _connect(ports[0]) as client:
            # The only possible primary would otherwise wait ten seconds before its first election.
            configuration = {"_id": "bench", "members": members, "settings": {"electionTimeoutMillis": 2000}}
            client.admin.command("replSetInitiate", configuration)

            def has_formed() -> bool:
                states = [member["stateStr"] for member in client.admin.command("replSetGetStatus")["members"]]
                is_writable: bool = client.admin.command("hello")["isWritablePrimary"]
                return is_writable and states.count("SECONDARY") == nodes - 1

            wait_until(has_formed, "the replica set of MongoDB")
        yield Servers(pids, functools.partial(MongoDbSession, ports[0]))
