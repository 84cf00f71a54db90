"""Keeps a searchable embedding of every passage of the JATS articles in the container `papers`.

Usage: passages.py follow | passages.py search QUESTION
"""

import base64
import re
import sys
import textwrap
from collections.abc import Iterator
from xml.etree.ElementTree import Element

from sentence_transformers import SentenceTransformer

import phoenixmldb

MODEL = "sentence-transformers/all-MiniLM-L6-v2"
INDEXES = ["embedding as vector(384)", "/map/article as string"]

# The model ignores all but the first 256 tokens of a text.
PASSAGE_CHARACTERS_MAX = 800

# Elements that are not part of the sentences of the paragraph that contains them.
FLOATS = {"fig", "fig-group", "table-wrap", "media", "supplementary-material", "disp-formula"}

PASSAGES_OF_ARTICLE = """
    declare variable $name as xs:string external;
    for $passage in collection('passages')/map[article = $name]
    return map { 'name': dbxml:metadata($passage, 'dbxml:name'), 'version': string($passage/version) }
"""

SEARCH = """
    declare variable $question external;
    subsequence(
      for $passage in collection('passages')/map
      let $similarity := dbxml:similarity($passage/embedding, $question)
      order by $similarity descending
      return map {
        'similarity': $similarity,
        'source': $passage/article || ': ' || $passage/section,
        'text': string($passage/text)
      },
      1, 3)
"""


def text_of(element: Element) -> str:
    """The text of an element, without its figures and tables."""
    parts = ((" " if child.tag in FLOATS else text_of(child)) + (child.tail or "") for child in element)
    return (element.text or "") + "".join(parts)


def split(article: Element) -> Iterator[tuple[str, str]]:
    """Yields the heading and the text of each passage. A passage is a run of sentences within one section."""
    for section in (*article.iterfind("front//abstract"), *article.iterfind("body"), *article.iterfind(".//sec")):
        title = section.find("title")
        heading = section.tag.capitalize() if title is None else " ".join(text_of(title).split())
        text = " ".join(word for paragraph in section.iterfind("p") for word in text_of(paragraph).split())
        passage = ""
        for sentence in re.split(r"(?<=[.?!]) (?=[A-Z])", text):
            for part in textwrap.wrap(sentence, PASSAGE_CHARACTERS_MAX):
                if passage and len(passage) + len(part) >= PASSAGE_CHARACTERS_MAX:
                    yield heading, passage
                    passage = ""
                passage = f"{passage} {part}".lstrip()
        if passage:
            yield heading, passage


def refresh(db: phoenixmldb.Client, model: SentenceTransformer, name: str) -> None:
    """Makes the passages of an article match its current version, in one transaction. It is safe to repeat."""
    try:
        article = db.container("papers").get(name)
        version = str(article.version)
        passages = list(split(article.xml())) if article.format == "xml" else []
    except phoenixmldb.DocumentNotFound:
        version, passages = None, []
    stored = db.query(PASSAGES_OF_ARTICLE, {"name": name})
    if len(stored) == len(passages) and all(passage["version"] == version for passage in stored):
        return

    vectors = model.encode([f"{heading}. {text}" for heading, text in passages])
    documents = {
        f"{name}/{number}.json": {
            "article": name,
            "version": version,
            "section": heading,
            "text": text,
            "embedding": base64.b64encode(vector.astype("<f4").tobytes()).decode(),
        }
        for number, ((heading, text), vector) in enumerate(zip(passages, vectors, strict=True), 1)
    }

    def replace(transaction: phoenixmldb.Transaction) -> None:
        for passage in transaction.query(PASSAGES_OF_ARTICLE, {"name": name}):
            if passage["name"] not in documents:
                transaction.delete("passages", passage["name"])
        for passage_name, content in documents.items():
            transaction.put("passages", passage_name, content)

    db.run_transaction(replace)
    print(f"{name}: {len(documents)} passages", flush=True)


def follow(db: phoenixmldb.Client, model: SentenceTransformer) -> None:
    """Follows the change feed without end, from the saved cursor if there is one."""
    papers = db.container("papers")
    db.create_container("passages", indexes=INDEXES, if_not_exists=True)
    state = db.create_container("passages-state", compact=True, if_not_exists=True)
    while True:
        try:
            if state.exists("feed.json"):
                feed = papers.watch(after=state.get("feed.json").json()["cursor"])
            else:
                # The feed starts before the listing, so that no change falls between the two.
                feed = papers.watch()
                with db.stream("distinct-values(collection('passages')/map/article/string())") as known:
                    names = {*known, *(info.name for info in papers.list())}
                for name in sorted(names):
                    refresh(db, model, name)
            for page in feed.pages():
                for event in page.events:
                    refresh(db, model, event.name)
                state.put("feed.json", {"cursor": page.cursor})
        except phoenixmldb.TimestampTooOld:
            print("the cursor has expired; comparing all articles", flush=True)
            state.delete("feed.json", if_exists=True)


def search(db: phoenixmldb.Client, model: SentenceTransformer, question: str) -> None:
    """Prints the passages that are nearest in meaning to a question."""
    for hit in db.query(SEARCH, {"question": model.encode([question])[0]}):
        print(f"{hit['similarity']:.2f} {hit['source']}\n     {textwrap.shorten(hit['text'], 110)}")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["follow"]:
            follow(phoenixmldb.Client(), SentenceTransformer(MODEL))
        case ["search", question]:
            search(phoenixmldb.Client(), SentenceTransformer(MODEL), question)
        case _:
            sys.exit(__doc__)
