"""Typed rows as Arrow tables and streamed record batches, against a real node."""

import asyncio
import json
import subprocess
import sys
import tracemalloc
from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any

import duckdb
import polars
import pyarrow  # type: ignore[import-untyped]
import pyarrow.parquet  # type: ignore[import-untyped]
import pytest

from harness import Cluster
from phoenixmldb import AsyncClient, Client, Item, QueryError, Result, _limits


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
        (["10.0", "3"], pyarrow.decimal128(38, 0), [10, 3]),
        (["2e0", "1 div 7e0"], pyarrow.float64(), [2, 1 / 7]),
        (["xs:float(2)"], pyarrow.float32(), [2]),
        (["xs:unsignedLong(1)"], pyarrow.uint64(), [1]),
        (["xs:date('2026-02-03')", "()"], pyarrow.date32(), [date(2026, 2, 3), None]),
        (["xs:date('2026-02-03')", "'open'"], pyarrow.string(), ["2026-02-03", "open"]),
        (["xs:date('2026-02-03Z')"], pyarrow.string(), ["2026-02-03Z"]),
        (["xs:time('04:05:06')"], pyarrow.time64("us"), [time(4, 5, 6)]),
        (["xs:dateTime('9999-12-31T04:05:06')"], pyarrow.timestamp("us"), [datetime(9999, 12, 31, 4, 5, 6)]),
        (
            ["xs:dateTime('2026-02-03T00:30:00+01:00')"],
            pyarrow.timestamp("us", "UTC"),
            [datetime(2026, 2, 2, 23, 30, tzinfo=UTC)],
        ),
        (["xs:dayTimeDuration('-PT0.5S')"], pyarrow.duration("us"), [timedelta(seconds=-0.5)]),
        (["xs:hexBinary('FF00')", "xs:base64Binary('/wA=')"], pyarrow.binary(), [b"\xff\0"] * 2),
        (
            ["<a b='>'>1</a>", "<a>&lt;<b>2</b></a>", "<a/>", "'<a>3</a>'"],
            pyarrow.string(),
            ["1", "<2", "", "<a>3</a>"],
        ),
        (["map {}"], pyarrow.map_(pyarrow.string(), pyarrow.null()), [[]]),
        (
            ["[map { 'a': (1e0, 2e0) }]", "[map { 'b': <b>x</b> }, map { 'c': 1.0 }]"],
            pyarrow.list_(
                pyarrow.struct(
                    {"a": pyarrow.list_(pyarrow.float64()), "b": pyarrow.string(), "c": pyarrow.decimal128(38, 0)}
                )
            ),
            [
                [{"a": [1, 2], "b": None, "c": None}],
                [{"a": None, "b": "x", "c": None}, {"a": None, "b": None, "c": 1}],
            ],
        ),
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
        ("<total> 1.25e-1 </total>", "xs:decimal", Decimal("0.125")),
        ("xs:hexBinary('ABCD')", pyarrow.binary(), b"\xab\xcd"),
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
        ("'2026-02-03T04:05:06.0000001'", pyarrow.timestamp("us"), "would be rounded"),
        ("'2026-02-03T04:05:06.0000000001'", "xs:dateTime", "would be rounded"),
        ("'2026-02-30'", "xs:date", "not an xs:date"),
        ("1000", pyarrow.decimal128(5, 2), "out of range"),
        ("-1", "xs:unsignedInt", "out of range"),
        ("[1]", pyarrow.list_(pyarrow.int8(), 2), "its length is 1"),
        ("map {}", pyarrow.struct([pyarrow.field("a", pyarrow.int8(), nullable=False)]), "'a' is not nullable"),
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
        ("'<total>1</total>'", "xs:decimal", r"wrap the element in data\(\)"),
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


def test_types_come_from_the_shards_and_from_transactions(db: Client, container_name: str) -> None:
    documents = {str(n): f'{{"n": {n}, "ratio": {n / 7}, "tags": [{{"k": 1}}]}}' for n in range(1, 9)}
    db.create_container(container_name).put_many(documents)
    query = f"""for $d in collection('{container_name}')/map order by xs:integer($d/n)
        return map {{ 'a': $d/tags, 'b': xs:double($d/n), 'c': xs:decimal($d/n), 'd': data($d/n), 'e': $d/ratio }}"""
    expected = {
        "a": pyarrow.list_(pyarrow.struct({"k": pyarrow.int64()})),
        "b": pyarrow.float64(),
        "c": pyarrow.decimal128(38, 0),
        "d": pyarrow.int64(),
        "e": pyarrow.float64(),
    }
    for result in (db.query(query), db.run_transaction(lambda transaction: transaction.query(query))):
        for table in (result.to_arrow(), result.to_arrow({"a": expected["a"]})):
            assert {field.name: field.type for field in table.schema} == expected
            assert table["e"].to_pylist() == [n / 7 for n in range(1, 9)]


def test_without_types_from_the_server_the_digits_decide(db: Client) -> None:
    text = '{"id":1,"price":6.50,"ratio":0.14285714285714285,"exact":0.12345678901234567891,"day":"2026-02-03"}'
    table = Result([Item("map", text, None)], db.query("()").summary).to_arrow()
    decimals = [pyarrow.decimal128(38, 2), pyarrow.float64(), pyarrow.decimal128(38, 20)]
    assert table.schema.types == [pyarrow.int64(), *decimals, pyarrow.string()]


@pytest.mark.parametrize(
    ("value", "declared", "nanoseconds"),
    [
        ("xs:dateTime('1970-01-01T01:00:01.1234567+01:00')", None, 1_123_456_700),
        ("'1969-12-31T23:59:59.000000001'", "xs:dateTime", -999_999_999),
        ("' 1970-01-01T00:00:00.1234567Z'", pyarrow.timestamp("ns", "UTC"), 123_456_700),
        ("xs:time('00:00:01.0000001')", None, 1_000_000_100),
        ("xs:dayTimeDuration('-PT1.0000001S')", None, -1_000_000_100),
    ],
)
def test_nanoseconds_are_kept(db: Client, value: str, declared: Any, nanoseconds: int) -> None:
    column = db.query(rows(value)).to_arrow(declared and {"v": declared})["v"]
    assert (column.type.unit, column.cast(pyarrow.int64()).to_pylist()) == ("ns", [nanoseconds])


def test_a_given_schema_is_returned_exactly(db: Client, tmp_path: Path) -> None:
    fields = [
        pyarrow.field("total", pyarrow.int32(), nullable=False, metadata={"unit": "CHF"}),
        pyarrow.field("state", pyarrow.dictionary(pyarrow.int32(), pyarrow.string())),
        pyarrow.field("absent", pyarrow.date32()),
        pyarrow.field("id", pyarrow.large_string()),
    ]
    schema = pyarrow.schema(fields, metadata={"source": "orders"})
    query = "(1 to 3) ! map { 'id': 'o' || ., 'state': 'open', 'total': . }"
    assert db.query(query).to_arrow(schema).schema.equals(schema, check_metadata=True)
    with db.stream(query) as stream, pyarrow.parquet.ParquetWriter(tmp_path / "t", schema) as writer:
        for batch in stream.arrow_batches(schema, batch_rows=2):
            assert batch.schema.equals(schema, check_metadata=True)
            writer.write_batch(batch)
    assert pyarrow.parquet.read_table(tmp_path / "t")["total"].to_pylist() == [1, 2, 3]
    with pytest.raises(ValueError, match=r"column 'total' has null in row 2.*not nullable"):
        db.query("map { 'total': 1 }, map { 'id': 'a' }").to_arrow(schema)
    with pytest.raises(ValueError, match="row 1 has the column 'other', which the schema lacks"):
        db.query("map { 'total': 1, 'other': 1 }").to_arrow(schema)


@pytest.mark.parametrize("is_stream", [False, True])
@pytest.mark.parametrize("types", [None, {"price": "xs:decimal", "kg": "xs:decimal"}])
def test_other_tools_compute_with_the_columns(db: Client, tmp_path: Path, is_stream: bool, types: Any) -> None:
    query = """(1, 2) ! map { 'price': 1024.95, 'kg': 10.0 * ., 'ratio': . div 7e0, 'day': xs:date('2026-02-03'),
        'options': map {}, 'parts': [map { 'options': map {} }] }"""
    with db.stream(query) as stream:
        table = stream.arrow_batches(types).read_all() if is_stream else db.query(query).to_arrow(types)
    file = tmp_path / "lines.parquet"
    pyarrow.parquet.write_table(table, file)
    expected: tuple[object, ...] = (Decimal("30748.5"), pytest.approx(5 / 49), 2026)
    for lines in (duckdb.from_arrow(table), duckdb.read_parquet(str(file))):
        assert lines.aggregate("sum(price * kg), sum(ratio * ratio), max(year(day))").fetchall() == [expected]
        assert lines.project("options, parts").fetchall() == [({}, [{"options": {}}])] * 2
    frame = pyarrow.parquet.read_table(file).to_pandas(date_as_object=False)
    assert ((frame.price * frame.kg).sum(), (frame.ratio**2).sum(), frame.day.dt.year.max()) == expected
    for other in (polars.DataFrame(table), polars.read_parquet(file)):
        assert (
            (other["price"] * other["kg"]).sum(),
            (other["ratio"] ** 2).sum(),
            other["day"].dt.year()[0],
        ) == expected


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
        (rows("1", "1.25"), r"has 1.25 in row 2.*declare the column in types, at least as decimal128\(38, 9\)"),
        (rows("0.5", "0.0000000001"), r"would be rounded.*at least as decimal128\(38, 10\)"),
        (rows("xs:float(1)", "0.1e0"), "another type in row 2 than float"),
        (rows("xs:hexBinary('AB')", "'abcd'"), "another type in row 2 than binary"),
        (rows("map {}", "map { 'a': 1 }"), "at least as struct<a: int64>"),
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
