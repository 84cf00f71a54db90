"""Vectors as lists, tuples, `array.array` and NumPy arrays."""

import array
import math
import subprocess
import sys
from collections.abc import Callable, Iterator
from decimal import Decimal
from functools import partial
from typing import TypeAlias

import numpy as np
import pytest

from harness import Cluster
from phoenixmldb import Client, QueryError

Form: TypeAlias = Callable[[list[float]], object]

IDENTITY = "declare variable $v external; $v"
ARRAYS: dict[str, Form] = {
    "list": list,
    "array-f": partial(array.array, "f"),
    "array-d": partial(array.array, "d"),
    "float16": partial(np.array, dtype=np.float16),
    "float32": partial(np.array, dtype=np.float32),
    "big-endian float64": partial(np.array, dtype=">f8"),
    "list of float32": lambda numbers: list(np.array(numbers, dtype=np.float32)),
}
SEQUENCES: dict[str, Form] = {
    "tuple": tuple,
    "tuple of float32": lambda numbers: tuple(np.array(numbers, dtype=np.float32)),
}
FORMS = ARRAYS | SEQUENCES


@pytest.fixture
def db(single_node: Cluster) -> Iterator[Client]:
    with Client(single_node.endpoints) as client:
        yield client


@pytest.mark.parametrize("form", FORMS.values(), ids=FORMS)
def test_a_vector_is_stored_and_searched_with_the_index(db: Client, container_name: str, form: Form) -> None:
    chunks = db.create_container(container_name)
    chunks.create_index("embedding as vector(2)", wait=True)
    chunks.put_many({f"{n}.json": {"n": Decimal(n), "embedding": form([n, 0.5])} for n in range(3)})
    assert chunks.get("1.json").json() == {"n": 1, "embedding": [1, 0.5]}

    nearest = """declare variable $v external;
        (for $c in collection()/* order by dbxml:similarity($c/embedding, $v) descending
         return string($c/n))[position() le 2]"""
    variables = {"v": form([2, 1])}
    assert list(db.query(nearest, variables, container=container_name)) == ["1", "2"]
    assert "uses index embedding" in db.explain(nearest, variables, container=container_name)


@pytest.mark.parametrize("form", ARRAYS.values(), ids=ARRAYS)
def test_an_array_is_an_xquery_array_of_finite_numbers(db: Client, form: Form) -> None:
    assert db.query(IDENTITY, {"v": form([0.5, -2])}).one() == [0.5, -2]
    with pytest.raises(ValueError, match="variable 'v' contains NaN"):
        db.query(IDENTITY, {"v": form([1, math.nan])})
    with pytest.raises(QueryError, match="as a tuple"):
        db.query("declare variable $v as xs:double* external; $v", {"v": form([1, 2])})


@pytest.mark.parametrize("form", SEQUENCES.values(), ids=SEQUENCES)
def test_the_server_rejects_a_sequence_with_a_nan_as_a_vector(db: Client, form: Form) -> None:
    with pytest.raises(QueryError, match="NaN"):
        db.query("declare variable $v external; dbxml:similarity([1, 0], $v)", {"v": form([1, math.nan])})


def test_only_numeric_numpy_values_are_converted(db: Client) -> None:
    result = db.query(IDENTITY, {"v": (np.float32(0.5), np.float64(0.1), np.int8(3), np.True_, np.eye(2))})
    assert [item.kind for item in result.items] == ["xs:double", "xs:double", "xs:integer", "xs:boolean", "array"]
    assert list(result) == [0.5, 0.1, 3, True, [[1, 0], [0, 1]]]
    for value in (np.array(["2026-01-01"], dtype="datetime64[ns]"), np.array([1j])):
        for variable in (value, {"a": value}):
            with pytest.raises(TypeError, match=r"variable 'v': .*ndarray"):
                db.query(IDENTITY, {"v": variable})


def test_the_client_does_not_import_numpy() -> None:
    subprocess.check_call([sys.executable, "-c", "import sys, phoenixmldb; assert 'numpy' not in sys.modules"])
