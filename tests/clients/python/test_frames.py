"""The conversion of results to DataFrames, which needs no cluster."""

from phoenixmldb import Item, Result, Summary


def result(kind: str, *texts: str) -> Result:
    return Result([Item(kind, text, None) for text in texts], Summary(len(texts), False, 0, 1, 1, [], 0, None, None))


def test_children_with_markup_are_kept() -> None:
    name = "<name><first>Ada</first> <!--c--><last>King</last></name>"
    people = result("element", f"<person>{name}<born>1815</born></person>")
    assert people.to_pandas(markup="text").to_dict("list") == {"name": ["Ada King"], "born": ["1815"]}
    assert people.to_pandas().to_dict("list") == {"name": [name], "born": ["1815"]}
    assert people.to_pandas(markup="omit").to_dict("list") == {"born": ["1815"]}


def test_large_integers_stay_exact_beside_missing_values() -> None:
    frame = result("json", '{"id": 9007199254740993, "ms": 121}', '{"ms": 7}').to_pandas()
    assert frame.to_dict("list") == {"id": [9007199254740993, None], "ms": [121, 7]}
