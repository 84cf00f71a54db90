"""The phases of the training, with their sizes and durations at full scale."""

import asyncio
import json
from dataclasses import dataclass
from pathlib import Path

import data
import documents
import load
from querying import queries, render, visit_edition

from harness import Cluster

HERE = Path(__file__).resolve().parent
SHAPES = {"shipments": data.shipment, "logbooks": data.logbook, "vessels": data.vessel}
INDEXES = {
    "shipments": ["values: @id, vessel, parcel/@code, shipment/fee", "sent as date"],
    "vessels": ["id as string"],
    "logbooks": ["stems: p as text in en"],
}


@dataclass
class Training:
    cluster: Cluster
    scale: float
    key: str = ""

    def cli(self, *arguments: str | Path) -> str:
        return self.cluster.cli("--timeout", "5m", "--yes", *map(str, arguments))

    def repeat(self, *operations: load.Operation, seconds: float, clients: int = 1) -> None:
        asyncio.run(load.run(self.cluster, self.key, operations, clients, seconds * self.scale))

    def fill(self, container: str, shape: str, count: int, *options: str) -> None:
        """Creates a container with the documents SHAPE/1, SHAPE/2 and so on, at least 20."""
        content = "\n".join(SHAPES[shape](number) for number in range(max(20, int(count * self.scale))))
        is_json = shape == "vessels"
        path = self.cluster.directory / f"{shape}.{'ndjson' if is_json else 'xml'}"
        path.write_text(content if is_json else f"<all>{content}</all>", encoding="utf-8")
        self.cli("container", "create", container, *options)
        self.cli("import", container, path, *([] if is_json else ["--split", f"/all/{shape[:-1]}"]))


def grpc_documents(training: Training) -> None:
    training.cli("container", "create", "live")
    for clients in (1, 16, 64):
        training.repeat(documents.put, seconds=15, clients=clients)
        training.repeat(documents.get, seconds=5, clients=clients)
    training.repeat(documents.other_calls, seconds=5, clients=16)


def http_documents(training: Training) -> None:
    training.repeat(documents.http_write, documents.http_read, seconds=6, clients=16)
    training.repeat(documents.browse, seconds=0.5, clients=2)


def transactions(training: Training) -> None:
    training.repeat(documents.transaction, seconds=8, clients=16)
    training.repeat(documents.http_transaction, seconds=1, clients=8)


def distributed_queries(training: Training) -> None:
    """Fragments and their results are encoded only when they travel between nodes."""
    training.fill("shipments", "shipments", 5000, "--index", "@id")
    training.fill("vessels", "vessels", 1000, "--shard-key-path", "/map/id")
    training.repeat(*queries("records"), seconds=2, clients=2)
    training.repeat(*queries("lookups"), seconds=1.5, clients=8)


def updates_and_change_feed(training: Training) -> None:
    version = json.loads(training.cli("get", "shipments", "shipments/1.xml", "--json"))["version"]
    training.repeat(*queries("updates"), seconds=2, clients=4)
    training.cli("query", "--bulk", "delete nodes collection('shipments')/shipment[@state = 'held']/remark")
    training.cli("watch", "shipments", f"--since={version}", "--until=now", "--content", "--where=/shipment[fee > 99]")


def tls_and_authentication(training: Training) -> None:
    training.cluster.secure()
    training.key = training.cluster.create_key(training.cluster.user)
    training.repeat(documents.put, documents.get, seconds=3, clients=16)
    training.repeat(documents.http_write, documents.http_read, documents.transaction, seconds=1.5, clients=8)


def bulk_import(training: Training) -> None:
    """Each of the 16 shards needs 256 documents for columns. The logbooks stay below that, to train the caches."""
    for shape, count in (("shipments", 20000), ("vessels", 8000), ("logbooks", 800)):
        training.fill(shape, shape, count)
    training.cli("container", "create", "resources")
    training.cli("import", "resources", HERE / "resources", "--all")
    large = training.cluster.directory / "large.xml"
    large.write_text(data.logbook(0, entries=1 + int(1500 * training.scale)), encoding="utf-8")
    training.cli("put", "resources", large.name, large)
    training.cli("get", "resources", large.name)


def validated_import(training: Training) -> None:
    training.fill("xsd", "shipments", 2500, "--schema", "resources/shipment.xsd")
    training.fill("schematron", "shipments", 1000, "--schema", "resources/shipment.sch")
    training.fill("relax-ng", "logbooks", 150, "--schema", "resources/logbook.rnc")
    training.fill("json-schema", "vessels", 2000, "--schema", "resources/vessel.json")


def queries_without_indexes(training: Training) -> None:
    training.repeat(*queries("lookups", "records", "prose", "search", "language"), seconds=15)


def index_builds(training: Training) -> None:
    for container, definitions in INDEXES.items():
        for definition in definitions:
            training.cli("index", "create", container, definition)


def queries_with_indexes(training: Training) -> None:
    """The updates come first, so that the queries also meet documents that are newer than their columns."""
    training.repeat(*queries("updates", "records", "search"), seconds=10, clients=2)
    training.repeat(*queries("lookups"), seconds=2, clients=8)


def xslt_and_restxq(training: Training) -> None:
    training.cli("role", "set", "edition", "query:edition-*", "put:edition-notes")
    training.cli("deploy", HERE.parents[2] / "docs/samples/edition")
    training.repeat(render, visit_edition, seconds=5, clients=2)


def export_and_backup(training: Training) -> None:
    backup = training.cluster.directory / "backup"
    training.cli("export", "xsd", training.cluster.directory / "export")
    training.cli("backup", "--to", backup)
    training.cli("restore", "--from", backup, "--container", "vessels", "--as", "restored")
    training.cli("check")


# Work that replication does not affect runs on one node, which takes a third of the CPU time.
PHASES_BY_NODES = {
    3: [
        grpc_documents,
        http_documents,
        transactions,
        distributed_queries,
        updates_and_change_feed,
        tls_and_authentication,
    ],
    1: [
        bulk_import,
        validated_import,
        queries_without_indexes,
        index_builds,
        queries_with_indexes,
        xslt_and_restxq,
        export_and_backup,
    ],
}
