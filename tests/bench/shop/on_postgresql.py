"""The shop on PostgreSQL, in `jsonb` columns and through psycopg, which prepares the statements that it repeats."""

import contextlib
import functools
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import psycopg
from psycopg import sql
from psycopg.types.json import Jsonb

from delay import distant
from harness import free_ports, wait_until
from measuring import BenchmarkError
from orders import PAGE_ORDERS, Document
from system import Servers, Session, peer_process

PUT = "insert into orders values (%s, %s) on conflict (name) do update set doc = excluded.doc"
# With the limit as a parameter, PostgreSQL could not keep one plan for all requests.
PAGE = f"""select doc from orders where doc->>'customer' = %s
order by (doc->'placed')::bigint desc limit {PAGE_ORDERS}"""
SETTINGS = ["--listen_addresses=127.0.0.1", "--unix_socket_directories=", "--shared_buffers=512MB"]
SETTINGS += ["--jit=off", "--random_page_cost=1.1"]


def programs() -> Path:
    installed = Path("/usr/lib/postgresql").glob("*/bin/postgres")
    if (newest := max(installed, key=lambda path: float(path.parts[-3]), default=None)) is None:
        raise BenchmarkError("PostgreSQL is missing; install it as root: apt-get install postgresql")
    return newest.parent


def connect(port: int) -> psycopg.Connection[tuple[Any, ...]]:
    return psycopg.connect(host="127.0.0.1", port=port, user="bench", dbname="postgres", autocommit=True)


class PostgreSqlSession:
    def __init__(self, port: int) -> None:
        self._connection = connect(port)
        # This is snapshot isolation, as in the other two systems.
        self._connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ

    def _documents(self, query: str | sql.Composed, *values: object) -> list[Document]:
        return [row[0] for row in self._connection.execute(query, values)]

    def load(self, container: str, documents: Mapping[str, Document]) -> None:
        table = sql.Identifier(container)
        self._connection.execute(sql.SQL("create table {} (name text primary key, doc jsonb)").format(table))
        with self._connection.cursor().copy(sql.SQL("copy {} from stdin").format(table)) as copy:
            for name, document in documents.items():
                copy.write_row((name, Jsonb(document)))

    def create_indexes(self) -> None:
        self._connection.execute("create index on orders ((doc->>'id'))")
        self._connection.execute("create index on orders ((doc->>'customer'), ((doc->'placed')::bigint))")
        self._connection.execute("vacuum analyze orders, customers")

    def get(self, name: str) -> Document:
        return self._documents("select doc from orders where name = %s", name)[0]

    def lookup(self, order_id: str) -> list[Document]:
        return self._documents("select doc from orders where doc->>'id' = %s", order_id)

    def page(self, customer_id: str) -> list[Document]:
        return self._documents(PAGE, customer_id)

    def put(self, name: str, order: Document) -> None:
        self._connection.execute(PUT, (name, Jsonb(order)))

    def patch(self, name: str, revision: int) -> None:
        changes = Jsonb({"revision": revision})
        self._connection.execute("update orders set doc = doc || %s where name = %s", (changes, name))

    def place(self, customer_name: str, name: str, order: Document) -> Document:
        with self._connection.transaction():
            customer = self._documents("select doc from customers where name = %s", customer_name)[0]
            counted = Jsonb(customer | {"orders": customer["orders"] + 1})
            self._connection.execute("update customers set doc = %s where name = %s", (counted, customer_name))
            self.put(name, order)
        return customer

    def get_many(self, container: str, names: list[str]) -> list[Document]:
        query = sql.SQL("select doc from {} where name = any(%s) order by name")
        return self._documents(query.format(sql.Identifier(container)), names)

    def close(self) -> None:
        self._connection.close()


def accepts(port: int) -> bool:
    try:
        connect(port).close()
    except psycopg.OperationalError:
        return False
    return True


@contextlib.contextmanager
def _server(port: int, primary_port: int | None, settings: Sequence[str] = ()) -> Iterator[int]:
    """Runs a new primary, or a standby of the one at `primary_port`. Yields its process ID."""
    tools = programs()
    with tempfile.TemporaryDirectory(prefix="phoenixmldb-bench-") as home:
        options: dict[str, Any] = {"cwd": home}
        # PostgreSQL refuses to run as root.
        if os.geteuid() == 0:
            shutil.chown(home, "postgres")
            options["user"] = "postgres"
        primary = [f"{tools}/initdb", "--auth=trust", "--locale=C", "--encoding=UTF8"]
        standby = [f"{tools}/pg_basebackup", "-R", "--checkpoint=fast", "--host=127.0.0.1", f"--port={primary_port}"]
        create = [*(standby if primary_port else primary), "--no-sync", "--username=bench", "-D", f"{home}/data"]
        if (created := subprocess.run(create, capture_output=True, text=True, check=False, **options)).returncode:
            raise BenchmarkError(f"{create[0]} has failed: {created.stderr}")
        command = [f"{tools}/postgres", "-D", f"{home}/data", f"--port={port}", *SETTINGS, *settings]
        # SIGQUIT skips the checkpoint, but still ends the children.
        with peer_process(command, Path(home, "log"), lambda: accepts(port), signal.SIGQUIT, **options) as pid:
            yield pid


@contextlib.contextmanager
def start(nodes: int) -> Iterator[Servers]:
    """A primary and its standbys. A commit waits until it is durable on a majority of them."""
    ports = free_ports(nodes)
    settings = [f"--synchronous_standby_names=ANY {nodes // 2} (*)"] if nodes > 1 else []
    with contextlib.ExitStack() as stack:
        pids = [stack.enter_context(_server(port, None if port == ports[0] else ports[0], settings)) for port in ports]
        with connect(ports[0]) as connection:
            standbys = "select from pg_stat_replication where sync_state = 'quorum'"
            wait_until(lambda: connection.execute(standbys).rowcount == nodes - 1, "the standbys of PostgreSQL")
        yield Servers(pids, functools.partial(PostgreSqlSession, ports[0]), ports[0])


@contextlib.contextmanager
def distant_standby(servers: Servers, round_trip_ms: int) -> Iterator[Callable[[], Session]]:
    """Adds an asynchronous standby, and yields how to connect to it."""
    (port,) = free_ports(1)
    with distant(servers.port, round_trip_ms) as relay:
        wait_until(lambda: accepts(relay), "the relay")
        with _server(port, relay):
            yield functools.partial(PostgreSqlSession, port)
