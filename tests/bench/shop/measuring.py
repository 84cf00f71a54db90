"""What the benchmarks need: their command line, CPU clocks and the check of an answer."""

import argparse
import contextlib
import json
import os
import signal
import sys
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

# Longer than the second after which a node adds new writes to its columns, so that a pause is not taken for the end.
SETTLING_WINDOW_S = 1.2
SETTLING_MAX_S = 10


class BenchmarkError(Exception):
    """A failure that its message explains, without a traceback."""


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def expect(found: object, expected: object, what: str) -> None:
    if found != expected:
        raise BenchmarkError(f"wrong answer to {what}: {found!r:.400} instead of {expected!r:.400}")


def cpu_s(pid: int) -> float:
    """The CPU time of a process. Unlike /proc, its clock is not rounded to 10 ms."""
    # Python lacks clock_getcpuclockid, which returns this number on Linux.
    return time.clock_gettime(~pid << 3 | 2)


def tree_cpu_s(pids: Iterable[int]) -> float:
    """Includes running and finished children, because PostgreSQL does its work in those."""
    total = 0.0
    for pid in pids:
        try:
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()
            total += cpu_s(pid) + (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
        except OSError:
            raise BenchmarkError(f"the process {pid} has exited during the measurement") from None
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            with contextlib.suppress(OSError):
                total += cpu_s(int(child))
    return total


def settle(pids: list[int], idle_share: float, max_s: float = SETTLING_MAX_S) -> None:
    """Waits until the servers use less than this share of a core, so that no request is charged for the load."""
    deadline = time.monotonic() + max_s
    while time.monotonic() < deadline:
        before = tree_cpu_s(pids)
        time.sleep(SETTLING_WINDOW_S)
        if tree_cpu_s(pids) - before < idle_share * SETTLING_WINDOW_S:
            return
    say(f"warning: the servers are still busy {max_s} s after the load, which raises the first figures")


def whole_number(least: int, most: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not (text.isdecimal() and least <= int(text) <= most):
            raise argparse.ArgumentTypeError(f"'{text}' is not a whole number from {least} to {most}")
        return int(text)

    return parse


def whole_numbers(least: int, most: int) -> Callable[[str], list[int]]:
    return lambda text: sorted(set(map(whole_number(least, most), text.split(","))))


def _seconds(text: str) -> float:
    with contextlib.suppress(ValueError):
        if 0.1 <= float(text) <= 600:
            return float(text)
    raise argparse.ArgumentTypeError(f"'{text}' is not a number of seconds from 0.1 to 600")


def binaries(text: str) -> Path:
    for name in ("phoenixmldb-server", "phoenixmldb-cluster"):
        if not Path(text, name).is_file():
            raise argparse.ArgumentTypeError(f"there is no {name} in {text}")
    return Path(text).resolve()


def command_line(name: str, description: str | None, seconds: float) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        f"tests/bench/shop/run {name}", description=description, formatter_class=argparse.ArgumentDefaultsHelpFormatter
    )
    parser.add_argument("binaries", type=binaries, help="the directory with the shipped binaries")
    parser.add_argument("--seconds", type=_seconds, default=seconds, help="length of one measurement")
    return parser


def print_report(measure: Callable[[argparse.Namespace], dict[str, Any]], options: argparse.Namespace) -> None:
    os.environ["PHOENIXMLDB_BIN"] = str(options.binaries)
    # By default, these signals would end this process without stopping its servers.
    for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    try:
        print(json.dumps(measure(options), indent=2))
    except BenchmarkError as error:
        sys.exit(f"error: {error}")
