"""The blocking API against a real cluster. The asyncio API shares all of this code except the transport."""

import csv
import gzip
import io
import math
import multiprocessing
import pickle
import tracemalloc
from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from lxml import etree

import phoenixmldb
from harness import Cluster, LossyProxy, wait_until
from phoenixmldb import Client, Container

IDENTITY = "declare variable $v external; $v"


@pytest.fixture
def db(shared_cluster: Cluster) -> Iterator[Client]:
    with Client(shared_cluster.endpoints) as client:
        yield client


@pytest.fixture
def container(db: Client, container_name: str) -> Container:
    return db.create_container(container_name)


def test_every_form_of_content_is_stored_alike(container: Container, tmp_path: Path) -> None:
    declared = '<?xml version="1.0" encoding="{}"?><a>é</a>'.format
    path = tmp_path / "a.xml"
    path.write_bytes(declared("UTF-16").encode("utf-16"))
    positioned = io.BytesIO("skipped<a>é</a>".encode())
    positioned.seek(7)
    forms: dict[str, phoenixmldb.Content] = {
        "text": declared("ISO-8859-1"),
        "text with a byte order mark": "\ufeff<a>é</a>",
        "bytes": declared("ISO-8859-1").encode("latin-1"),
        "path": path,
        "lxml": etree.fromstring("<r><a>é</a>tail</r>")[0],
        "element": ElementTree.fromstring("<r><a>é</a>tail</r>")[0],
        "tree": ElementTree.ElementTree(ElementTree.fromstring("<a>é</a>")),
    }
    assert container.put_many({f"bulk/{name}": content for name, content in forms.items()}) == []
    forms |= {"file": positioned, "compressed": gzip.GzipFile(fileobj=io.BytesIO(gzip.compress("<a>é</a>".encode())))}
    for name, content in forms.items():
        container.put(name, content)
    stored = {info.name: container.get(info.name).text for info in container.list()}
    assert stored == dict.fromkeys(stored, "<a>é</a>")
    assert len(stored) == 16


def test_json_numbers_are_never_rounded(db: Client, container: Container) -> None:
    text = '{"amount":12345678901234567.89,"id":89445001021983048201,"tiny":1E-400,"huge":1E+400,"price":0.1}'
    container.put("a.json", text)
    value = container.get("a.json").json()
    assert [type(number) for number in value.values()] == [Decimal, int, Decimal, Decimal, float]
    container.put("b.json", value)
    assert container.get("b.json").text == text
    assert db.query(f"doc('{container.name}/a.json')", json_nodes=True).one() == value
    amounts = {"amounts": [Decimal("12345678901234567.89"), Decimal("1.00000000000000000001E-7")]}
    assert db.query("declare variable $v external; $v", {"v": amounts}).one() == amounts


def test_documents_survive_a_round_trip_through_python(container: Container) -> None:
    container.put("a.xml", '<!DOCTYPE a><!--before--><a xmlns:p="urn:p" p:b="&#10;">&#13;<!--inside--></a>')
    original = container.get("a.xml")
    container.put("a.xml", original.xml())
    assert container.get("a.xml").text == original.text

    value = {"price": Decimal("0.12345678901234567890"), "big": 2**70, "list": [None, True, "é\n"]}
    container.put("a.json", value)
    assert container.get("a.json").json() == value
    with pytest.raises(ValueError, match="is a JSON document"):
        container.get("a.json").xml()


def test_binary_documents_keep_their_bytes(container: Container) -> None:
    for content, media_type in [(bytes(range(256)), "image/png"), (b"{ broken", "application/json"), (b"", "text/css")]:
        assert container.put("asset", content, media_type=media_type).media_type == media_type
        document = container.get("asset")
        assert (document.format, document.media_type, document.content) == ("binary", media_type, content)
    with pytest.raises(ValueError, match="binary document"):
        container.get("asset").json()
    with pytest.raises(phoenixmldb.InvalidArgument, match="not a media type"):
        container.put("asset", b"", media_type="a/b\r\nc: d")
    with pytest.raises(phoenixmldb.InvalidDocument):
        container.put("asset", b"neither XML nor JSON")


def test_documents_are_copied_and_moved_with_their_metadata(db: Client, container: Container) -> None:
    container.put("it's a.xml", "<a/>", metadata={"by": "ann"})
    db.copy_document(container.name, "it's a.xml", "b.xml")
    with pytest.raises(phoenixmldb.AlreadyExists):
        db.move_document(container.name, "it's a.xml", "b.xml")
    with pytest.raises(phoenixmldb.NotFound, match=r"it's%20a\.xml"):
        db.move_document(container.name, "it's%20a.xml", "c.xml")
    db.move_document(container.name, "it's a.xml", "b.xml", overwrite=True)
    assert [info.name for info in container.list()] == ["b.xml"]
    assert container.get("b.xml").metadata == {"by": "ann"}


def test_names_and_metadata_stay_text(container: Container) -> None:
    name = "2026/ä & ö+;=,'[x] 注文.xml"
    metadata = {"note": 'line\r\n"quoted" é 😀\x7f', "billing:status": ""}
    assert container.put(name, "<a/>", metadata=metadata).name == name
    assert container.get(name).metadata == metadata
    assert [info.name for info in container.list("2026/ä & ö+")] == [name]

    too_long_for_a_header = {f"key{number}": "é" * 500 for number in range(5)}
    container.set_metadata(name, too_long_for_a_header, replace=True)
    assert container.get(name).metadata == too_long_for_a_header

    with pytest.raises(phoenixmldb.TooLarge, match="set_metadata"):
        container.put(name, "<a/>", metadata={f"key{number}": "é" * 1000 for number in range(25)})

    for invalid in ("", "..", "../other/a.xml", "a?ifExists=true"):
        with pytest.raises(phoenixmldb.InvalidArgument):
            container.delete(invalid)
    container.put("a/b", "<a/>")
    with pytest.raises(phoenixmldb.NotFound, match="a%2Fb"):
        container.delete("a%2Fb")


def test_conditions_and_history(container: Container) -> None:
    first = container.put("a.xml", "<first/>", if_version=0)
    with pytest.raises(phoenixmldb.AlreadyExists):
        container.put("a.xml", "<again/>", if_version=0)
    with pytest.raises(phoenixmldb.InvalidArgument, match="version 0"):
        container.delete("a.xml", if_version=0)
    second = container.put("a.xml", "<second/>", if_version=first.version)
    with pytest.raises(phoenixmldb.VersionConflict):
        container.delete("a.xml", if_version=first.version)
    assert container.info("a.xml") == second
    assert container.get("a.xml", at=first.version).text == "<first/>"
    assert container.get("a.xml").stale_ms is None
    assert container.delete("a.xml", if_version=second.version)
    assert not container.delete("a.xml", if_exists=True)
    with pytest.raises(phoenixmldb.DocumentNotFound):
        container.get("a.xml")


@pytest.fixture
def one_node(shared_cluster: Cluster) -> Iterator[Client]:
    """Another node may list containers and indexes from a cluster map that is a moment old."""
    with Client(shared_cluster.url()) as client:
        yield client


def test_containers_and_indexes(one_node: Client, container_name: str) -> None:
    db = one_node
    container = db.create_container(container_name, shard_key_path="/a/@key", indexes=["total"])
    with pytest.raises(phoenixmldb.AlreadyExists):
        db.create_container(container_name, shard_key_path="/a/@key", indexes=["total"])
    with pytest.raises(phoenixmldb.InvalidDocument, match="SHARD_KEY_MISSING"):
        container.put("a.xml", "<a/>")
    container.put("a.xml", '<a key="k"/>')
    assert container.exists("a.xml", shard_key="k")
    assert (container.describe().shard_key_path, container.describe().documents) == ("/a/@key", 1)
    assert container_name in [info.name for info in db.containers()]

    assert container.create_index("price", "line/price").name == "price"
    assert container.delete_index("total")
    assert not container.delete_index("total", if_exists=True)
    assert [index.name for index in container.indexes()] == ["price"]

    db.rename_container(container_name, f"{container_name}-renamed")
    assert not db.delete_container(container_name, if_exists=True)
    db.rename_container(f"{container_name}-renamed", container_name)
    assert db.delete_container(container_name)
    assert not db.delete_container(container_name, if_exists=True)
    with pytest.raises(phoenixmldb.ContainerNotFound):
        db.container("never-created").exists("a.xml")


def test_a_bulk_load_spans_batches_and_a_listing_spans_pages(shared_cluster: Cluster, container: Container) -> None:
    names = [f"{number:04}.xml" for number in range(1100)]
    entries: list[Any] = [(name, "<first/>") for name in names]
    entries += [("bad.xml", "<a>"), ("a?.xml", "<a/>"), (names[0], "<last/>", {"key": "value"})]
    with LossyProxy(shared_cluster.nodes[0].address) as proxy, Client(proxy.url) as lossy:
        loss = proxy.lose_response("^POST")
        with pytest.raises(phoenixmldb.DocumentsRejected, match=r"2 of 1103 .* the first is bad\.xml") as raised:
            lossy.container(container.name).put_many(iter(entries))
    assert loss.has_happened
    assert raised.value.stored == 1101
    assert [(document.name, type(document.error)) for document in raised.value.rejected] == [
        ("bad.xml", phoenixmldb.InvalidDocument),
        ("a?.xml", phoenixmldb.InvalidArgument),
    ]
    assert (container.get(names[0]).text, container.get_metadata(names[0])) == ("<last/>", {"key": "value"})

    listing = container.list()
    first = next(listing)
    container.delete(names[-1])
    assert [info.name for info in (first, *listing)] == names


def test_a_large_document_is_streamed_in_both_directions(container: Container, tmp_path: Path) -> None:
    path = tmp_path / "large.xml"
    size = path.write_bytes(b"<a>" + (b"<b>" + b"x" * 8185 + b"</b>") * 2048 + b"</a>")
    tracemalloc.start()
    try:
        container.put("large.xml", path)
        with container.open("large.xml") as document, path.open("rb") as file:
            assert document.info.size == size
            while chunk := file.read(100_000):
                assert document.read(100_000) == chunk
            assert document.read() == b""
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < size / 2


def test_values_keep_their_type_through_a_query(db: Client) -> None:
    values = (
        *("a<b & 'c'\r\n", "", True, 0, -(2**62), Decimal("1234567890.12345678"), 1.5, 1e100, -math.inf, b"\x00\xff"),
        *(date(2026, 2, 3), time(4, 5, 6), datetime(2026, 2, 3, 4, 5, 6, 789012, UTC), datetime(2026, 2, 3)),
        *(timedelta(0), timedelta(days=400, microseconds=1), -timedelta(hours=1, milliseconds=500)),
        *({"a": [1, 2.5, None], "b": {}}, ["x", []]),
    )
    assert [(type(value), value) for value in db.query(IDENTITY, {"v": values})] == [(type(v), v) for v in values]
    assert math.isnan(db.query(IDENTITY, {"v": math.nan}).one())
    assert db.query(IDENTITY, {"v": None}).first("empty") == "empty"
    assert db.query(f"{IDENTITY}/self::a/b/string()", {"v": etree.fromstring("<a><b>c</b></a>")}).one() == "c"
    assert isinstance(db.query("current-dateTime()").one(), datetime)


def test_values_without_a_python_type_are_returned_as_text(db: Client) -> None:
    lexical = {
        "date": "2026-02-03+01:00",
        "dateTime": "12026-01-01T00:00:00",
        "yearMonthDuration": "P1Y",
        "gYear": "2026",
    }
    query = ", ".join(f"xs:{kind}('{text}')" for kind, text in lexical.items())
    result = db.query(f"{query}, <a b='&lt;'/>/@b, document {{ <a/>, <b/> }}")
    assert list(result) == [*lexical.values(), "<", "<a/><b/>"]


@pytest.mark.parametrize(
    "query",
    [
        "<r id='1'><a>x<!--c-->y</a><b u='m'>1</b><b u='km'>2</b><b_2>3</b_2><id>4</id></r>, <r id='2'><a/></r>",
        "<book><title lang='en'>On <i>Emma</i></title><price currency='CHF'>5</price></book>",
        "<p class='c'>a <b>bold</b> word</p>, <n>1</n>, <e/>, <e a='1'/>, document { <d><f>1</f></d> }",
        "<r xmlns='urn:x' xmlns:y='urn:y' y:k='1'><y:a xml:lang='de'>x</y:a></r>",
        "map { 'leaf': <a b='&gt;'>x &amp; y</a>, 'tree': <a><b>1</b></a>, 'text': '<a>z</a>' }",
    ],
)
def test_elements_have_the_cells_of_csv_output(db: Client, query: str) -> None:
    expected = list(csv.DictReader(io.StringIO(db.query_csv(query, escape_formulas=False))))
    assert db.query(query).to_pandas().astype(object).fillna("").to_dict("records") == expected


def test_atomic_values_become_one_column(db: Client) -> None:
    assert db.query("1 to 2").to_pandas().to_dict("list") == {"value": [1, 2]}


def test_stored_json_can_be_returned_as_json(db: Client, container: Container) -> None:
    event = {"id": 2**70, "ms": 121, "ratio": 0.5, "tags": ["a"], "note": None}
    container.put("a.json", event)
    root = f"doc('{container.name}/a.json')/map"
    assert db.query(root).one().tag == "map"
    assert list(db.query(f"{root} ! (., id, tags, note)", json_nodes=True)) == [event, 2**70, ["a"], None]
    with db.stream(root, json_nodes=True) as items:
        assert list(items) == [event]
    assert db.query(root, json_nodes=True).to_pandas()["ms"].dtype.kind == "i"


def test_a_list_for_a_sequence_is_explained(db: Client) -> None:
    with pytest.raises(phoenixmldb.QueryError, match="pass 'ids' as a tuple"):
        db.query("declare variable $ids as xs:string* external; $ids", {"ids": ["a", "b"]})
    with pytest.raises(phoenixmldb.QueryError) as error:
        db.query("declare variable $ids as xs:string* external; $ids", {"ids": {"a": 1}})
    assert "tuple" not in error.value.help


def test_binary_documents_can_be_loaded_in_bulk(container: Container) -> None:
    jpeg = b"\xff\xd8\xff\xe0"
    with pytest.raises(phoenixmldb.InvalidDocument, match="media_type='image/jpeg'"):
        container.put("a.jpg", jpeg)
    with pytest.raises(phoenixmldb.DocumentsRejected) as raised:
        container.put_many({"a.jpg": jpeg})
    (rejected,) = raised.value.rejected
    assert "(name, content, None, 'image/jpeg')" in rejected.error.help

    large = jpeg * (1 << 19)
    latin = "text/plain; charset=iso-8859-1"
    entries = [("a.jpg", jpeg, None, "image/jpeg"), ("b.jpg", large, None, "image/jpeg")]
    assert container.put_many([*entries, ("c.txt", "é", None, latin)]) == []
    assert [container.get(name).content for name in ("a.jpg", "b.jpg", "c.txt")] == [jpeg, large, b"\xe9"]


def test_a_value_that_json_cannot_hold_names_its_document(container: Container) -> None:
    with pytest.raises(ValueError, match=r"document 'b\.json' contains NaN"):
        container.put_many({"a.json": {"n": 1.0}, "b.json": {"n": math.nan}})


def test_an_index_can_be_awaited(container: Container) -> None:
    container.put("a.xml", "<a><total>1</total></a>")
    assert container.create_index("total", wait=True).state == "complete"


def test_an_update_is_not_run_as_a_query(db: Client, container: Container) -> None:
    with pytest.raises(phoenixmldb.QueryError, match=r"update\(\)"):
        db.query(f"delete node collection('{container.name}')")


def test_a_result_can_be_read_as_csv(db: Client) -> None:
    rows = "map { 'name': 'Café, noir', 'price': -2 }, map { 'name': '=1+1' }"
    assert db.query_csv(rows) == 'name,price\n"Café, noir",-2\n\'=1+1,\n'
    with pytest.raises(phoenixmldb.QueryError, match="function item"):
        db.query_csv("true#0")
    assert db.query_csv(rows, delimiter=";", escape_formulas=False) == 'name;price\n"Café, noir";-2\n=1+1;\n'
    assert db.query_csv("declare option output:encoding 'iso-8859-1'; 'é'") == "é\n"
    assert db.query_csv("declare option output:byte-order-mark 'yes'; 'é'") == "\ufeffé\n"


def test_a_late_error_of_a_csv_query_is_not_an_outage(db: Client) -> None:
    rows = f"(1 to 10100) ! map {{ (if (. lt 10100) then 'note' else 'late'): '{'x' * 40}' }}"
    with pytest.raises(phoenixmldb.QueryError) as raised:
        db.query_csv(rows, max_results=20_000)
    assert raised.value.xquery_code == "SENR0001"


def test_variables_keep_all_their_digits(db: Client) -> None:
    numbers = (89445001021983048201, -(10**40) - 1, Decimal("0.1234567890123456789012345678901"), Decimal("1E-30"))
    assert tuple(db.query(IDENTITY, {"v": numbers})) == numbers
    tiny = Decimal("1.2345678901234567890123E-7")
    assert db.query(f"{IDENTITY}?* ! (. + 0)", {"v": [numbers[0], tiny]})[:] == [numbers[0], tiny]


def test_an_array_that_is_too_deep_for_python_is_returned_as_text() -> None:
    text = "[" * 100_000 + "]" * 100_000
    assert phoenixmldb.Item("array", text, None).value == text


def test_the_media_type_of_a_document_is_honored(container: Container) -> None:
    container.put("notes.txt", "5 €", media_type='text/plain; charset="Windows-1252"')
    document = container.get("notes.txt")
    assert (document.content, document.text) == (b"5 \x80", "5 €")
    with pytest.raises(phoenixmldb.InvalidArgument, match="charset=utf-8"):
        container.put("notes.txt", "5 €", media_type="text/plain; charset=us-ascii")
    container.put("capture.bin", b"\0", media_type="application/grpc")
    assert container.get("capture.bin").content == b"\0"
    container.put("person.jsonld", {"@type": "Person"})
    assert container.get("person.jsonld").json() == {"@type": "Person"}


def test_results_can_be_paged_and_streamed(db: Client) -> None:
    page = db.query("1 to 10", offset=2, limit=3)
    assert (list(page), page.summary.truncated) == ([3, 4, 5], True)
    with pytest.raises(ValueError, match="returned 3"):
        page.one()
    with pytest.raises(phoenixmldb.QueryError, match="TOO_MANY_RESULTS"):
        db.query("1 to 10001")
    with db.stream("1 to 20000") as numbers:
        assert list(numbers) == list(range(1, 20001))
    assert numbers.summary is not None
    assert numbers.summary.items == 20000


def test_leaving_a_stream_cancels_its_query(db: Client, shared_cluster: Cluster) -> None:
    with db.stream("(: endless :) (1 to 1000000) ! string-join((1 to 200) ! 'padding')", timeout=600) as items:
        next(items)
        assert "endless" in shared_cluster.cli("queries")
    wait_until(lambda: "endless" not in shared_cluster.cli("queries"), "the query to end", timeout_s=30)


def test_a_transaction_commits_or_rolls_back_as_a_whole(db: Client, container: Container) -> None:
    with db.transaction() as transaction:
        transaction.put(container.name, "a.xml", "<a/>")
        transaction.set_metadata(container.name, "a.xml", {"key": "value"})
        assert transaction.get(container.name, "a.xml").metadata == {"key": "value"}
        assert transaction.query("count(collection())", container=container.name).one() == 1
        assert not container.exists("a.xml")
    assert container.info("a.xml").version == transaction.commit_timestamp
    with pytest.raises(RuntimeError, match="has ended"):
        transaction.get(container.name, "a.xml")

    def fail(transaction: phoenixmldb.Transaction) -> None:
        transaction.delete(container.name, "a.xml")
        raise KeyError("sold out")

    with pytest.raises(KeyError, match="sold out"):
        db.run_transaction(fail)
    assert container.exists("a.xml")


def test_a_conflict_is_raised_by_a_block_and_retried_by_a_function(db: Client, container: Container) -> None:
    interfering = ["<n>10</n>", "<n>20</n>"]

    def increment(transaction: phoenixmldb.Transaction) -> int:
        number = int(transaction.get(container.name, "n.xml").xml().text) + 1
        if interfering:
            container.put("n.xml", interfering.pop(0))
        transaction.put(container.name, "n.xml", f"<n>{number}</n>")
        return number

    container.put("n.xml", "<n>0</n>")
    with pytest.raises(phoenixmldb.TransactionConflict), db.transaction() as transaction:
        increment(transaction)
    assert db.run_transaction(increment) == 21
    assert container.get("n.xml").text == "<n>21</n>"


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_forked_and_unpickled_clients_lose_no_writes(container: Container) -> None:
    """With a shared session, the copies would send the same write ID for different writes to the same document."""
    container.put("a.xml", "<parent/>")
    for number in range(2):
        worker = multiprocessing.get_context("fork").Process(target=container.put, args=("a.xml", f"<fork{number}/>"))
        worker.start()
        worker.join()
        assert container.get("a.xml").text == f"<fork{number}/>"
    pickled = pickle.dumps(container)
    for number in range(2):
        pickle.loads(pickled).put("a.xml", f"<copy{number}/>")
        assert container.get("a.xml").text == f"<copy{number}/>"


def test_an_error_can_cross_processes(db: Client) -> None:
    with pytest.raises(phoenixmldb.QueryError) as raised:
        db.query("\n1 +")
    copy = pickle.loads(pickle.dumps(raised.value))
    assert (type(copy), str(copy), copy.xquery_code, copy.line) == (
        type(raised.value),
        str(raised.value),
        "XPST0003",
        2,
    )
