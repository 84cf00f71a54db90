#!/usr/bin/env python3
"""Compares the throughput of importing 1 KB orders into containers with and without an XML Schema.

Usage: tests/bench/validation.py BINARIES [DOCUMENTS]

It starts a standalone database on the loopback interface, with the binaries in that directory, and prints JSON.
"""

import json
import os
import statistics
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCUMENTS_DEFAULT = 50_000
ROUNDS = 3


def order(number: int) -> str:
    items = "".join(
        f'<item sku="SKU-{(number + line) % 9973:04}" quantity="{line + 1}">Fountain pen, model {number % 89:02}</item>'
        for line in range(14)
    )
    head = f"<customer>c{number % 1000}</customer><date>2026-01-{number % 28 + 1:02}</date>"
    return f'<order id="o{number}" status="open">{head}{items}<total>{number % 5000}.50</total></order>'


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    documents = int(sys.argv[2]) if len(sys.argv) == 3 else DOCUMENTS_DEFAULT
    os.environ["PHOENIXMLDB_BIN"] = str(Path(sys.argv[1]).resolve())
    sys.path.insert(0, str(ROOT / "tests/clients"))
    from harness import Cluster

    with Cluster(1, shards=None) as cluster:
        orders = cluster.directory / "orders.xml"
        orders.write_text(f"<orders>{''.join(map(order, range(documents)))}</orders>")
        cluster.cli("container", "create", "schemas")
        cluster.cli("put", "schemas", "order.xsd", str(ROOT / "docs/samples/schemas/order.xsd"))
        rates: dict[str, list[float]] = {"without": [], "with": []}
        for number in range(ROUNDS):
            # The order alternates, because each load leaves compactions behind for the next.
            for form in sorted(rates, reverse=number % 2 == 1):
                name = f"{form}-{number}"
                cluster.cli("container", "create", name, *(["--schema", "schemas/order.xsd"] if form == "with" else []))
                begun = time.perf_counter()
                result = cluster.cli("import", name, str(orders), "--split", "/orders/order", "--json")
                rates[form].append(documents / (time.perf_counter() - begun))
                if json.loads(result)["documents"] != documents:
                    sys.exit(f"not all documents were stored: {result}")
    medians = {form: statistics.median(each) for form, each in rates.items()}
    print(json.dumps({"documents": documents, "rounds": ROUNDS, "per_second": medians, "samples": rates}, indent=2))


if __name__ == "__main__":
    main()
