"""The description of a container."""

from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

import pytest

from harness import Cluster
from phoenixmldb import Client, ContainerNotFound, HistogramBucket

SAMPLES = Path(__file__).parents[3] / "docs/samples"


@pytest.fixture
def db(shared_cluster: Cluster) -> Iterator[Client]:
    with Client(shared_cluster.endpoints) as client:
        yield client


def paths_of(element: ElementTree.Element, above: str = "") -> Iterator[str]:
    path = f"{above}/{element.tag}"
    yield path
    yield from (f"{path}/@{name}" for name in element.attrib)
    for child in element:
        yield from paths_of(child, path)


def test_counts_equal_those_of_another_parser(db: Client) -> None:
    container = db.create_container("described")
    nodes: Counter[str] = Counter()
    documents: Counter[str] = Counter()
    for file in [*SAMPLES.glob("orders/*.xml"), *SAMPLES.glob("books/*.xml")]:
        container.put(f"{file.parent.name}/{file.name}", file.read_bytes())
        paths = list(paths_of(ElementTree.parse(file).getroot()))
        nodes.update(paths)
        documents.update(set(paths))
    described = container.structure().paths
    assert {path: (found.count, found.documents) for path, found in described.items()} == {
        path: (nodes[path], documents[path]) for path in nodes
    }
    assert container.structure("orders/").documents == documents["/order"] > 0


def test_many_keys_become_a_wildcard_with_estimates(db: Client) -> None:
    container = db.create_container("described-keys")
    container.put("a.json", {f"k{number}": number % 2 for number in range(1000)})
    wildcard = container.structure().paths["/map/*"]
    assert (wildcard.count, wildcard.types, wildcard.values) == (1000, {"integer": 1000}, {"0": 500, "1": 500})
    assert wildcard.estimated == {"distinct_names", "names"}
    assert wildcard.range is not None
    assert wildcard.range.histogram == (HistogramBucket(0, 1, 500), HistogramBucket(1, 2, 500))
    with pytest.raises(ContainerNotFound):
        db.container("never-described").structure()


def test_a_description_can_be_by_name_and_below_a_path(db: Client) -> None:
    container = db.create_container("described-names")
    container.put("a.xml", "<a><t/><s><s><t/></s><t/></s></a>")
    by_name = container.structure(view="names")
    assert (by_name.view, by_name.path_count, list(by_name.paths)) == ("names", 6, ["//a", "//t", "//s"])
    assert (by_name.paths["//t"].parents, by_name.paths["//s"].children) == ({"s": 2, "a": 1}, {"s": 1, "t": 2})
    assert list(container.structure(path="/a/s/s").paths) == ["/a/s/s", "/a/s/s/t"]
