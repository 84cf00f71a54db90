"""The passage program of the vector search guide, with a stand-in for its model."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness import Cluster, wait_until
from phoenixmldb import Client

COMMAND = [sys.executable, str(Path(__file__).parents[3] / "docs/samples/passages/passages.py")]


def environment(cluster: Cluster) -> dict[str, str]:
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PHOENIXMLDB_")}
    path = os.pathsep.join([str(Path(__file__).parent / "stand_ins"), os.environ.get("PYTHONPATH", "")])
    return variables | cluster.environment | {"PYTHONPATH": path}


@contextmanager
def following(cluster: Cluster) -> Iterator[None]:
    """Runs the program, and kills it at the end of the block."""
    with subprocess.Popen([*COMMAND, "follow"], env=environment(cluster)) as program:
        try:
            yield
            assert program.poll() is None
        finally:
            program.kill()


def article(*paragraphs: str) -> str:
    sections = "".join(f"<sec><title>Results</title><p>{text}</p></sec>" for text in paragraphs)
    return f"<article><body>{sections}</body></article>"


def wait_for_passages(db: Client, *texts: str) -> None:
    query = "if (dbxml:containers() = 'passages') then collection('passages')/map/string(text) else ()"
    wait_until(lambda: sorted(db.query(query)) == sorted(texts), f"the passages {texts}")


def test_passages_follow_their_articles_across_restarts(single_node: Cluster) -> None:
    with Client(single_node.endpoints) as db:
        papers = db.create_container("papers")
        papers.put("birds.xml", article("Herons nest.", "Storks <fig><p>A map.</p></fig>migrate.", "Owls hunt."))
        papers.put("fish.xml", article("Trout swim."))
        papers.put("notes.json", {"kind": "not an article"})
        with following(single_node):
            wait_for_passages(db, "Herons nest.", "Storks migrate.", "Owls hunt.", "Trout swim.")
            papers.put("birds.xml", article("Herons wade.", "Storks migrate."))
            wait_for_passages(db, "Herons wade.", "Storks migrate.", "Trout swim.")

            state = db.container("passages-state")
            wait_until(lambda: state.exists("feed.json"), "the cursor")

        papers.delete("fish.xml")
        sentence = "Oaks grow" + " very" * 100 + " slowly."
        papers.put("trees.xml", article(f"{sentence} {sentence}"))
        with following(single_node):
            wait_for_passages(db, "Herons wade.", "Storks migrate.", sentence, sentence)

        # Without a cursor, the program finds deletions by comparison, and leaves current passages alone.
        state.delete("feed.json")
        papers.delete("trees.xml")
        version = db.container("passages").get("birds.xml/1.json").version
        with following(single_node):
            wait_for_passages(db, "Herons wade.", "Storks migrate.")
        assert db.container("passages").get("birds.xml/1.json").version == version

    found = subprocess.check_output([*COMMAND, "search", "do storks migrate"], env=environment(single_node), text=True)
    assert found.splitlines()[:2] == ["0.67 birds.xml: Results", "     Storks migrate."]
