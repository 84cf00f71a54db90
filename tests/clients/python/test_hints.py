"""Hints about probable mistakes in a query."""

from harness import Cluster
from phoenixmldb import Client, Hint


def test_hints_arrive_only_on_request(shared_cluster: Cluster) -> None:
    with Client(shared_cluster.endpoints) as db:
        db.create_container("hinted")
        db.container("hinted").put("a.json", {"tags": ["a", "b"], "n": "one"})
        query = "collection('hinted')/map/tag"
        assert db.query(query).summary.hints == ()
        expected = Hint("NO_MATCH", "tag matches nothing in hinted", "did you mean tags?", 1, 26)
        assert db.query(query, hints=True).summary.hints == (expected,)

        update = "for $map in collection('hinted')/map return replace value of node $map/n with count($map/tags)"
        hints = db.update(update, hints=True).summary.hints
        assert [hint.code for hint in hints] == ["JSON_COUNTED"]
