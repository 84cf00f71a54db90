#!/usr/bin/env python3
"""Compares the XSLT processor with Saxon-HE and xsltproc. tests/bench/README.md describes the method."""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from itertools import combinations
from pathlib import Path
from statistics import geometric_mean, median

import inputs
import outputs

HERE = Path(__file__).resolve().parent
SAXON = "/usr/share/java/Saxon-HE.jar"
BOOK = Path("/usr/share/help/C/gnucash-guide/index.docbook")
SYSTEMS = ["ours", "saxon", "xsltproc"]
# No further run starts after this time. xsltproc needs no warm-up, and is very slow on some inputs.
XSLTPROC_BUDGET_MS = 5000
STYLESHEETS = {
    "docbook": HERE / "docbook.xsl",
    "orders": HERE / "orders.xsl",
    "tei": HERE / "tei.xsl",
}


def execute(*command: str | int | Path) -> subprocess.CompletedProcess[str]:
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode != 0:
        sys.exit(f"{' '.join(words)} failed:\n{done.stderr[-2000:]}")
    return done


def output_of(system: str, source: Path) -> Path:
    return source.with_suffix(f".{system}.html")


def xsltproc_ms(stylesheet: Path, source: Path) -> float:
    options = ["--nonet", "--timing"]
    report = execute("xsltproc", *options, "-o", output_of("xsltproc", source), stylesheet, source).stderr
    # With -o, the second figure covers both transformation and serialization.
    parse, run = re.findall(r"(?:Parsing document|Running stylesheet) .*took (\d+) ms", report)
    return float(parse) + float(run)


@dataclass
class Benchmark:
    program: str
    work: Path
    book: Path
    systems: list[str]
    runs: int
    warm_up: int
    peer_scaling: bool

    def write(self, name: str, text: str) -> Path:
        path = self.work / f"{name}.xml"
        path.write_text(text, encoding="utf-8")
        return path

    def sources(self, workload: str) -> tuple[Path, Path, Path]:
        """The input on which systems are compared, and the small and the large input for scaling."""
        if workload == "docbook":
            book = inputs.docbook(self.book)
            small, large = (self.write(f"docbook-{n}x", inputs.docbook_excerpt(book, n)) for n in (1, 10))
            return self.write("docbook", book), small, large
        generate = inputs.orders if workload == "orders" else inputs.tei
        small, large = (self.write(f"{workload}-{n}x", generate(n)) for n in (1, 10))
        return large, small, large

    def median_ms(self, system: str, stylesheet: Path, source: Path) -> float:
        output = output_of(system, source)
        if system == "xsltproc":
            times: list[float] = []
            while len(times) < self.runs and sum(times) < XSLTPROC_BUDGET_MS:
                times.append(xsltproc_ms(stylesheet, source))
            return median(times)
        if system == "saxon":
            java = ["java", "-Xms2g", "-Xmx2g", "-XX:+UseSerialGC", "-Djavax.xml.accessExternalDTD=file"]
            peer = ["-cp", f"{SAXON}:{self.work}", "SaxonPeer"]
            done = execute(*java, *peer, stylesheet, source, output, self.runs, self.warm_up)
        else:
            done = execute(self.program, stylesheet, source, "--runs", self.runs, "--output", output)
        return float(json.loads(done.stdout)["median_ms"])

    def measure(self, workload: str) -> tuple[dict[str, float], bool]:
        """The time of each system, and whether our output equals that of a peer, if any was compared."""
        stylesheet = STYLESHEETS[workload]
        source, small, large = self.sources(workload)
        print(f"{workload}, {source.stat().st_size / 1e6:.1f} MB")
        times: dict[str, float] = {}
        for system in self.systems:
            times[system] = self.median_ms(system, stylesheet, source)
            line = f"  {system:9}{times[system]:9.1f} ms"
            if system != "ours" and "ours" in times:
                line += f"  ratio {times[system] / times['ours']:.2f}"
            if system == "ours" or self.peer_scaling:
                one = self.median_ms(system, stylesheet, small)
                ten = times[system] if large == source else self.median_ms(system, stylesheet, large)
                line += f"  scaling {ten / one:.1f} (1x: {one:.1f} ms, 10x: {ten:.1f} ms)"
            print(line, flush=True)
        agreements = []
        for first, second in combinations(self.systems, 2):
            found = outputs.difference(source, output_of(first, source), output_of(second, source))
            print(f"  {first} and {second} {'differ:' + found if found else 'agree'}", flush=True)
            if first == "ours":
                agreements.append(found is None)
        return times, not agreements or any(agreements)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", default="xslt-bench", help="the release build of xslt-bench")
    parser.add_argument("--work", type=Path, help="a directory that keeps the inputs and outputs")
    parser.add_argument("--book", type=Path, default=BOOK, help="a DocBook 4 book")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=SYSTEMS)
    parser.add_argument("--workloads", nargs="+", choices=list(STYLESHEETS), default=list(STYLESHEETS))
    parser.add_argument("--runs", type=int, default=5, help="measured runs for each figure")
    parser.add_argument("--warm-up", type=int, default=12, help="Saxon's warm-up for each figure, in seconds")
    parser.add_argument("--peer-scaling", action="store_true", help="also measure how the peers scale")
    args = parser.parse_args()
    if "docbook" in args.workloads and not args.book.is_file():
        parser.error(f"{args.book} does not exist; install gnucash-docs or pass --book")
    systems = [system for system in SYSTEMS if system in args.systems]
    with tempfile.TemporaryDirectory() as temporary:
        work = args.work or Path(temporary)
        work.mkdir(parents=True, exist_ok=True)
        if "saxon" in systems:
            execute("javac", "-cp", SAXON, "-d", work, HERE / "SaxonPeer.java")
        benchmark = Benchmark(args.program, work, args.book, systems, args.runs, args.warm_up, args.peer_scaling)
        results = [benchmark.measure(workload) for workload in args.workloads]
    if "ours" in systems and (peers := systems[1:]):
        print("Geometric mean of the ratios; above 1, the peer is slower")
        for title, group in [*((peer, [peer]) for peer in peers), ("the faster peer of each workload", peers)]:
            mean = geometric_mean(min(times[peer] for peer in group) / times["ours"] for times, _ in results)
            print(f"  {mean:.2f}  {title}")
    return 0 if all(agrees for _, agrees in results) else 1


if __name__ == "__main__":
    sys.exit(main())
