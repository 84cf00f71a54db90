"""Compares put_many with the CLI's import, and measures peak memory for one large put and get.

Both loaders read the same directory of files into a new container on the same three-node cluster, in alternating
order. Times include the start of each process. Memory is the peak resident set (VmHWM) of a fresh single node and of
the client process.
"""

import argparse
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from harness import Cluster

LOAD = """
import sys, pathlib, phoenixmldb
with phoenixmldb.Client() as db:
    assert not db.container(sys.argv[1]).put_many((path.name, path) for path in pathlib.Path(sys.argv[2]).iterdir())
"""

PUT_AND_GET = """
import hashlib, pathlib, sys, time, phoenixmldb
path = pathlib.Path(sys.argv[1])
with phoenixmldb.Client() as db:
    container = db.create_container("large")
    started = time.monotonic()
    container.put("large.xml", path)
    stored = time.monotonic()
    with container.open("large.xml") as document:
        received = hashlib.file_digest(document, "sha256").digest()
    print(f"put {stored - started:.1f} s, get {time.monotonic() - stored:.1f} s")
with path.open("rb") as file:
    assert hashlib.file_digest(file, "sha256").digest() == received, "the document has changed"
print(pathlib.Path("/proc/self/status").read_text())
"""


def order(number: int) -> str:
    items = "".join(
        f'<item sku="SKU-{(number * 31 + line) % 9973}" quantity="{line + 1}">Article {number}-{line} in stock</item>'
        for line in range(12)
    )
    return f'<order id="o{number}"><customer>c{number % 997}</customer>{items}<total>{number % 5000}.50</total></order>'


def python(cluster: Cluster, script: str, *arguments: str) -> str:
    command = [sys.executable, "-c", script, *arguments]
    return subprocess.check_output(command, env=os.environ | cluster.environment, text=True)


def peak_mb(status: str) -> float:
    match = re.search(r"VmHWM:\s*(\d+) kB", status)
    assert match is not None
    return int(match[1]) * 1024 / 1e6


def compare_loaders(directory: Path, documents: int, rounds: int) -> None:
    files = directory / "orders"
    files.mkdir()
    size = sum((files / f"o{number}.xml").write_text(order(number)) for number in range(documents))
    print(f"bulk load of {documents:,} files of {size // documents:,} bytes into three nodes, in documents per second")
    rates: dict[str, list[float]] = {"CLI": [], "Python": []}
    with Cluster(shards=None) as cluster:
        for number in range(rounds):
            for loader in sorted(rates, reverse=number % 2 == 1):
                container = f"{loader}{number}"
                cluster.cli("container", "create", container)
                started = time.monotonic()
                if loader == "CLI":
                    cluster.cli("import", container, str(files))
                else:
                    python(cluster, LOAD, container, str(files))
                rates[loader].append(documents / (time.monotonic() - started))
                assert int(cluster.cli("query", f"count(collection('{container}'))")) == documents
    for loader, measured in rates.items():
        print(f"  {loader:6}  median {statistics.median(measured):8,.0f}  of", *(f"{rate:,.0f}" for rate in measured))
    print(f"  ratio   {statistics.median(rates['Python']) / statistics.median(rates['CLI']):.2f} (goal: at least 0.70)")


def measure_memory(directory: Path, size_bytes: int) -> None:
    path = directory / "large.xml"
    with path.open("w") as file:
        written = file.write("<orders>") + len("</orders>")
        number = 0
        while written + len(text := order(number)) <= size_bytes:
            written += file.write(text)
            number += 1
        file.write("</orders>")
    with Cluster(1, shards=None) as cluster:
        output = python(cluster, PUT_AND_GET, str(path))
        server_status = Path(f"/proc/{cluster.nodes[0].pid}/status").read_text()
    print(f"one document of {written / 2**20:,.0f} MiB on a single node: {output.splitlines()[0]}")
    print(f"  server  peak {peak_mb(server_status):6,.0f} MB (goal for 1 GiB: under 1,200)")
    print(f"  client  peak {peak_mb(output):6,.0f} MB (goal for 1 GiB: under 200)")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", help="the directory of phoenixmldb-server and phoenixmldb-cluster")
    parser.add_argument("--documents", type=int, default=50_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--large-mib", type=int, default=1024)
    arguments = parser.parse_args()
    os.environ["PHOENIXMLDB_BIN"] = arguments.binaries
    with tempfile.TemporaryDirectory() as directory:
        compare_loaders(Path(directory), arguments.documents, arguments.rounds)
        measure_memory(Path(directory), arguments.large_mib << 20)


if __name__ == "__main__":
    main()
