"""The shop on PhoenixmlDb, through the Python client. Servers and client have their default settings."""

import contextlib
import functools
from collections.abc import Iterator, Mapping, Sequence

import phoenixmldb
from harness import Cluster, Node
from measuring import expect
from orders import PAGE_ORDERS, Document
from system import Servers

ID_INDEX = "/map/id as string"
PAGE_INDEX = "(/map/customer as string, /map/placed as number)"
PAGE = f"""declare variable $customer as xs:string external;
subsequence(
  for $order in collection('orders')/map[customer = $customer]
  order by number($order/placed) descending
  return $order, 1, {PAGE_ORDERS})"""

FOUNDERS = 3


def cluster_of(nodes: int, arguments: Sequence[str] = ()) -> Cluster:
    """Unlike the clusters of the tests, it has the default timeouts, and nodes beyond the founders join it."""
    if nodes == 1:
        return Cluster(1, shards=None, server_arguments=arguments)
    cluster = Cluster(0)
    cluster.nodes = [Node(f"node{number + 1}", cluster.directory) for number in range(nodes)]
    for node in cluster.nodes:
        peers = ",".join(f"127.0.0.1:{other.peer_port}" for other in cluster.nodes[:FOUNDERS] if other is not node)
        node.arguments += ["--cluster", "--raft-port", str(node.peer_port), "--peers", peers]
        node.arguments += ["--expect-data-nodes", str(nodes), *arguments]
    return cluster


def lookup(client: phoenixmldb.Client, container: str, order_id: str) -> list[Document]:
    query = f"declare variable $id as xs:string external; collection('{container}')/map[id = $id]"
    return list(client.query(query, {"id": order_id}, json_nodes=True))


class PhoenixmlDbSession:
    def __init__(self, endpoints: str) -> None:
        self._client = phoenixmldb.Client(endpoints)
        self._orders = self._client.container("orders")

    def load(self, container: str, documents: Mapping[str, Document]) -> None:
        expect(self._client.create_container(container).put_many(documents), [], "a load")

    def create_indexes(self) -> None:
        for name, definition in (("id", ID_INDEX), ("page", PAGE_INDEX)):
            expect(self._orders.create_index(name, definition, wait=True).state, "complete", "an index build")

    def get(self, name: str) -> Document:
        order: Document = self._orders.get(name).json()
        return order

    def lookup(self, order_id: str) -> list[Document]:
        return lookup(self._client, "orders", order_id)

    def page(self, customer_id: str) -> list[Document]:
        return list(self._client.query(PAGE, {"customer": customer_id}, json_nodes=True))

    def put(self, name: str, order: Document) -> None:
        self._orders.put(name, order)

    def patch(self, name: str, revision: int) -> None:
        self._orders.patch(name, {"revision": revision})

    def place(self, customer_name: str, name: str, order: Document) -> Document:
        def work(transaction: phoenixmldb.Transaction) -> Document:
            customer: Document = transaction.get("customers", customer_name).json()
            transaction.put("customers", customer_name, customer | {"orders": customer["orders"] + 1})
            transaction.put("orders", name, order)
            return customer

        return self._client.run_transaction(work)

    def get_many(self, container: str, names: list[str]) -> list[Document]:
        uris = tuple(f"{container}/{name}" for name in names)
        query = "declare variable $uris external; $uris ! doc(.)"
        return list(self._client.query(query, {"uris": uris}, json_nodes=True))

    def close(self) -> None:
        self._client.close()


@contextlib.contextmanager
def start(nodes: int) -> Iterator[Servers]:
    with cluster_of(nodes) as cluster:
        yield Servers([node.pid for node in cluster.nodes], functools.partial(PhoenixmlDbSession, cluster.endpoints))
