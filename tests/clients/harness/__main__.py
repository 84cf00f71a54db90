"""Runs a command against a temporary cluster: python -m harness [--nodes N] [--secured] COMMAND [ARGUMENT...]"""

import argparse
import os
import signal
import subprocess
import sys

from .cluster import Cluster

parser = argparse.ArgumentParser(prog="python -m harness", description=__doc__)
parser.add_argument("--nodes", type=int, default=3)
parser.add_argument("--secured", action="store_true")
parser.add_argument("command", nargs=argparse.REMAINDER)
arguments = parser.parse_args()
if not arguments.command:
    parser.error("a command is required")

# Unwinds the stack, so that the nodes are stopped.
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))

with Cluster(arguments.nodes, secured=arguments.secured) as cluster:
    variables = {"PHOENIXMLDB_URL": cluster.url(), "PHOENIXMLDB_CONNECTION": cluster.connection_string}
    sys.exit(subprocess.call(arguments.command, env={**os.environ, **cluster.environment, **variables}))
