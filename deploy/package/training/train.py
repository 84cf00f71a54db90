#!/usr/bin/env python3
"""Runs the training workload for profile-guided optimization of phoenixmldb-server.

The compiler optimizes code that never ran for size, so the workload aims for breadth. It shares no data or queries
with the benchmarks, which remain an independent check. The servers inherit LLVM_PROFILE_FILE.
"""

import argparse
import os
import signal
import sys
import time
from pathlib import Path


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", help="directory that contains phoenixmldb-server and phoenixmldb-cluster")
    parser.add_argument("--scale", type=float, default=1, metavar="FRACTION", help="factor for sizes and durations")
    arguments = parser.parse_args()
    if not arguments.scale > 0:
        parser.error("--scale must be positive")
    os.environ["PHOENIXMLDB_BIN"] = arguments.binaries
    # A canceled build must unwind, or it would leave servers behind.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    root = Path(__file__).resolve().parents[3]
    sys.path += [str(root / "tests/clients"), str(root / "proto/public")]
    from phases import PHASES_BY_NODES, Training

    from harness import Cluster

    started = time.monotonic()
    for nodes, phases in PHASES_BY_NODES.items():
        with Cluster(nodes, shards=None, server_arguments=["--http-app-hosts", "app.localhost"]) as cluster:
            training = Training(cluster, arguments.scale)
            for phase in phases:
                print(
                    f"training at {time.monotonic() - started:3.0f} s: {phase.__name__.replace('_', ' ')}",
                    file=sys.stderr,
                )
                phase(training)
            # An instrumented server writes its profile only on a normal exit.
            for node in cluster.nodes:
                node.stop()


if __name__ == "__main__":
    try:
        main()
    except RuntimeError as error:
        sys.exit("\n".join([f"training failed: {error}", *getattr(error, "__notes__", [])]))
