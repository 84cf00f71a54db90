"""Typed rows as Arrow tables and streamed record batches, against a real node."""

import asyncio
import json
import subprocess
import sys
import tracemalloc
from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any

import pyarrow  # type: ignore[import-untyped]
import pytest

from harness import Cluster
from phoenixmldb import AsyncClient, Client, QueryError, _limits


@pytest.fixture(scope="module")
def db(shared_cluster: Cluster) -> Iterator[Client]:
    with Client(shared_cluster.endpoints) as client:
        yield client


def rows(*values: str) -> str:
    """A query with these expressions in the column v."""
    return ", ".join(f"map {{ 'v': {value} }}" for value in values)


@pytest.mark.parametrize(
    ("values", "arrow_type", "expected"),
    [
        (["-9223372036854775808", "()"], pyarrow.int64(), [-(2**63), None]),
        (["1", "9223372036854775808"], pyarrow.decimal128(38, 0), [1, 2**63]),
        (["1", "-0.12345678901234567891"], pyarrow.decimal128(38, 20), [1, Decimal("-0.12345678901234567891")]),
        ([f"{10**40}", "0.5"], pyarrow.decimal256(76, 1), [10**40, Decimal("0.5")]),
        (["0.1e0 + 0.2e0", "1e-9", "3"], pyarrow.float64(), [0.1 + 0.2, 1e-9, 3]),
        (["'007'", "''", "<a b='é/\"'/>/@b"], pyarrow.string(), ["007", "", 'é/"']),
        (["true()", "()"], pyarrow.bool_(), [True, None]),
        (["[]", "(1, 2)", "[()]"], pyarrow.list_(pyarrow.int64()), [[], [1, 2], [None]]),
        (["map { 'a': 1 }", "map {}", "()"], pyarrow.struct({"a": pyarrow.int64()}), [{"a": 1}, {"a": None}, None]),
        (["()"], pyarrow.null(), [None]),
    ],
)
def test_types_are_inferred_without_rounding(db: Client, values: list[str], arrow_type: Any, expected: object) -> None:
    column = db.query(rows(*values)).to_arrow()["v"]
    assert (column.type, column.to_pylist()) == (arrow_type, expected)


@pytest.mark.parametrize(
    ("value", "declared", "expected"),
    [
        ("xs:date('0001-02-03')", "xs:date", date(1, 2, 3)),
        ("xs:time('23:59:59.000001')", "xs:time", time(23, 59, 59, 1)),
        ("xs:dateTime('1969-02-03T04:05:06.5')", "xs:dateTime", datetime(1969, 2, 3, 4, 5, 6, 500_000)),
        ("xs:dateTime('2026-02-03T00:30:00+01:00')", "xs:dateTimeStamp", datetime(2026, 2, 2, 23, 30, tzinfo=UTC)),
        ("xs:dayTimeDuration('-P1DT0.5S')", "xs:dayTimeDuration", -timedelta(days=1, milliseconds=500)),
        ("xs:base64Binary('/wA=')", "xs:base64Binary", b"\xff\0"),
        ("xs:hexBinary('FF00')", "xs:hexBinary", b"\xff\0"),
        ("18446744073709551615", "xs:unsignedLong", 2**64 - 1),
        ("data(<n> +12 </n>)", "xs:int", 12),
        ("string(<n/>)", "xs:integer", None),
        ("12345678901234567890.000000000000000001", "xs:decimal", Decimal("12345678901234567890.000000000000000001")),
        ("'1.500'", pyarrow.decimal128(3, 2), Decimal("1.50")),
        ("0.1", "xs:double", 0.1),
        ("string(-1 div 0e0)", "xs:float", float("-inf")),
        ("'0'", "xs:boolean", False),
        ("[0.10000000000000000001, map { 'é': true() }]", "xs:string", '[0.10000000000000000001,{"é":true}]'),
        ("xs:date('2026-02-03')", pyarrow.list_(pyarrow.date32()), [date(2026, 2, 3)]),
        ("map { 'a': 1 }", pyarrow.map_(pyarrow.string(), pyarrow.int8()), [("a", 1)]),
    ],
)
def test_declared_types_are_parsed(db: Client, value: str, declared: Any, expected: object) -> None:
    parsed, missing = db.query(rows(value, "()")).to_arrow({"v": declared})["v"].to_pylist()
    assert (type(parsed), parsed, missing) == (type(expected), expected, None)


@pytest.mark.parametrize(
    ("value", "declared", "reason"),
    [
        ("1.005", pyarrow.decimal128(12, 2), "would be rounded"),
        ("1.5", "xs:integer", "would be rounded"),
        ("'2026-02-03T04:05:06.5'", pyarrow.timestamp("s"), "would be rounded"),
        ("'2026-02-03T04:05:06.0000001'", "xs:dateTime", "represent exactly"),
        ("128", "xs:byte", "out of range"),
        ("'1e99999999999999999999'", "xs:decimal", "out of range"),
        ("1e300", "xs:float", "out of range"),
        ("'9999-01-01T00:00:00'", pyarrow.timestamp("ns"), "out of range"),
        ("'1_000'", "xs:integer", "not a number"),
        ("'yes'", "xs:boolean", "not a Boolean"),
        ("20260203", "xs:date", "not an xs:date"),
        ("xs:date('2026-02-03Z')", "xs:date", "adjust-date-to-timezone"),
        ("'2026-02-03T04:05:06Z'", "xs:dateTime", "its type is 'xs:dateTimeStamp'"),
        ("'2026-02-03T04:05:06'", "xs:dateTimeStamp", "its type is 'xs:dateTime'"),
        ("'a*b='", "xs:base64Binary", "base64"),
        ("<total>1</total>", "xs:decimal", r"wrap the element in data\(\)"),
        ("(1, 2)", "xs:integer", "not a single value"),
        ("map { 'b': 1 }", pyarrow.struct({"a": pyarrow.int8()}), "additional key 'b'"),
    ],
)
def test_a_value_that_does_not_fit_is_named(db: Client, value: str, declared: Any, reason: str) -> None:
    with pytest.raises(ValueError, match=f"column 'v' has .* in row 2, which does not fit .*{reason}"):
        db.query(rows("()", value)).to_arrow({"v": declared})


@pytest.mark.parametrize(
    ("query", "message"),
    [
        (rows("()", "1", "'a'"), "'v' has a number in row 2 and a string in row 3.*cast it"),
        (rows("1", "true()"), "a number in row 1 and a Boolean in row 2"),
        (rows("'a'", "('a', 'b')"), "put array { } around it"),
        (rows("[map { 'a': 1 }, map { 'a': 'x' }]"), r"'v\[\].a' has a number .*types={'v': 'xs:string'}"),
        (rows("9007199254740993", "1e-9"), "a double in row 2, and a number that a double would round in row 1"),
        (rows(f"{10**76}"), "more than 76 digits"),
        (rows("map:merge((1 to 1000) ! map { .: 1 })"), "more than 1000 distinct keys"),
        (rows("[" * 31 + "]" * 31), "more than 30 levels"),
        ("map {}, 1", "item 2 is of the kind xs:integer.*return a map"),
        ("<a/>", "pass json_nodes=True"),
        ("[map {}]", r"return its members with \?\*"),
    ],
)
def test_a_result_without_a_schema_says_what_to_do(db: Client, query: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        db.query(query).to_arrow()


def test_invalid_arguments_are_rejected(db: Client) -> None:
    result = db.query("()")
    with pytest.raises(ValueError, match="column 'v': unknown type 'date'"):
        result.to_arrow({"v": "date"})
    with pytest.raises(TypeError, match="column 'v': expected a pyarrow type"):
        result.to_arrow({"v": int})
    with pytest.raises(TypeError, match="column 'v': the type halffloat is not supported"):
        result.to_arrow({"v": pyarrow.list_(pyarrow.float16())})
    with db.stream("()") as stream, pytest.raises(ValueError, match="batch_rows"):
        stream.arrow_batches(batch_rows=0)


def test_stored_json_keeps_its_digits_and_keys(db: Client, container_name: str) -> None:
    documents = {"a": '{"id": 89445001021983048201, "unit price": 1.10}', "b": '{"": "\\u001b", "id": null}'}
    assert db.create_container(container_name).put_many(documents) == []
    table = db.query("collection()", container=container_name, json_nodes=True).to_arrow()
    assert json.loads(json.dumps(table.to_pydict(), default=str)) == {
        "id": ["89445001021983048201", None],
        "unit price": ["1.10", None],
        "": [None, "\x1b"],
    }
    with pytest.raises(ValueError, match=r"item 1 is the JSON value 1\.10"):
        db.query("collection()/map/unit_x0020_price", container=container_name, json_nodes=True).to_arrow()


def test_results_without_rows_or_columns_keep_their_shape(db: Client) -> None:
    schema = pyarrow.schema({"b": pyarrow.date32(), "a": pyarrow.string()})
    with db.stream("()") as stream:
        assert stream.arrow_batches(schema).read_all() == schema.empty_table()
    assert db.query("map {}, map {}").to_arrow().shape == (2, 0)


def test_both_clients_stream_batches_with_one_schema(db: Client, shared_cluster: Cluster) -> None:
    query = "map { 'n': 0.25 }, (1 to 3) ! map { 'n': . }, map { 'late': 1 }"

    async def read() -> list[Any]:
        async with AsyncClient(shared_cluster.endpoints) as client, client.stream(query) as stream:
            return [batch async for batch in stream.arrow_batches({"late": "xs:int"}, batch_rows=2)]

    with db.stream(query) as stream:
        batches = list(stream.arrow_batches({"late": "xs:int"}, batch_rows=2))
    assert [len(batch) for batch in batches] == [2, 2, 1]
    expected = {"n": [Decimal("0.25"), 1, 2, 3, None], "late": [None, None, None, None, 1]}
    assert pyarrow.Table.from_batches(batches).to_pydict() == expected
    assert asyncio.run(read()) == batches


@pytest.mark.parametrize(
    ("query", "message"),
    [
        (rows("1", "1.25"), r"has 1.25 in row 2.*declare the column in types, at least as decimal128\(38, 2\)"),
        (rows("()", "'a'"), "all earlier values were missing.*at least as string"),
        (rows("'a'", "1"), "a string in row 1 and a number in row 2"),
        (rows("map { 'a': 1 }", "map { 'b': 1 }"), "additional key 'b'"),
        ("map { 'a': 1 }, map { 'b': 1 }", "column 'b' first appears in row 2"),
    ],
)
def test_a_later_batch_never_loses_a_value(db: Client, query: str, message: str) -> None:
    with db.stream(query) as stream:
        batches = stream.arrow_batches(batch_rows=1)
        with pytest.raises(ValueError, match=message):
            batches.read_all()


def test_a_query_that_fails_late_does_not_look_complete(db: Client) -> None:
    query = "(1 to 1000) ! map { 'text': string-join((1 to 100) ! 'abcdefghij') }"
    with db.stream(query, max_results=999) as stream:
        batches = stream.arrow_batches(batch_rows=10)
        with pytest.raises(QueryError, match="TOO_MANY_RESULTS"):
            batches.read_all()


def test_a_stream_holds_only_one_batch(db: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_limits, "ARROW_BATCH_CHARACTERS_MAX", 200_000)
    query = "let $text := string-join((1 to 1000) ! 'abcdefghij') return (1 to 2000) ! map { 'n': ., 'text': $text }"
    db.query(rows("1")).to_arrow()
    total = arrow_peak = 0
    arrow_before = pyarrow.total_allocated_bytes()
    tracemalloc.start()
    try:
        with db.stream(query) as stream:
            for batch in stream.arrow_batches():
                total += batch.nbytes
                arrow_peak = max(arrow_peak, pyarrow.total_allocated_bytes() - arrow_before)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert total > 20_000_000
    assert peak + arrow_peak < total / 4


def test_without_pyarrow_the_error_names_the_extra() -> None:
    program = "import sys; sys.modules['pyarrow'] = None; import phoenixmldb; phoenixmldb.Result([], None).to_arrow()"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stderr.endswith("pip install 'phoenixmldb[arrow]'\n")
