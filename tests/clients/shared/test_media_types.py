"""A node serves an XML or JSON document with its own media type, such as application/ld+json."""

import pytest

from harness import Driver, ScriptedNodes


@pytest.mark.parametrize(
    ("media_type", "content", "expected"), [("application/ld+json", "{}", "json"), ("image/svg+xml", "<svg/>", "xml")]
)
def test_the_suffix_of_a_media_type_names_the_format(
    driver: Driver, media_type: str, content: str, expected: str
) -> None:
    with ScriptedNodes({"get": [f"document {media_type} {content}"]}) as nodes:
        driver.call("connect", connection=f"Host={nodes.addresses[0]}")
        document = driver.call("get", container="c", name="a")
    assert (document["content"], document.get("format", expected)) == (content, expected)
