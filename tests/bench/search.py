"""Measures search pages, suggestions and vector search beside PostgreSQL with pgvector and Tantivy, and prints JSON."""

import argparse
import base64
import contextlib
import functools
import hashlib
import itertools
import os
import re
import shutil
import signal
import statistics
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar
from xml.etree import ElementTree

import numpy as np
import psycopg
import tantivy
from numpy.typing import NDArray

import phoenixmldb
from harness import Cluster, Node, wait_until
from measuring import BenchmarkError, binaries, expect, print_report, say, settle, whole_number, whole_numbers
from on_postgresql import accepts, connect
from system import peer_process

T = TypeVar("T")
Figures = dict[str, Any]
Floats = NDArray[np.float32]
Connection = psycopg.Connection[tuple[Any, ...]]

OURS, POSTGRESQL, TANTIVY = "PhoenixmlDb", "PostgreSQL", "Tantivy"
ROUNDS = 3
WARM_UP_SEARCHES = 3
PAGE_HITS = 10
TIMEOUT_S = 600
IDLE_SHARE = 0.15

# Offsets from --port. They are fixed, because the nodes of a kept cluster remember each other's addresses.
PORT_OF_SHARDS = {1: 0, 16: 2}
PORT_OF_CLUSTER = 4
PORT_OF_POSTGRESQL = 10

# Servers and measurements


class NodeOnPort(Node):
    def __init__(self, name: str, directory: Path, port: int, arguments: Sequence[str]) -> None:
        super().__init__(name, directory)
        self.port, self.peer_port, self.address = port, port + 1, f"127.0.0.1:{port}"
        self.arguments[self.arguments.index("--port") + 1] = str(port)
        self.arguments += arguments


@dataclass(frozen=True)
class Database:
    cluster: Cluster
    client: phoenixmldb.Client

    def count(self, container: str) -> int:
        self.client.create_container(container, if_not_exists=True)
        return int(self.client.query(f"count(collection('{container}'))").one())

    def load(self, container: str, count: int, documents: Iterable[tuple[str, Any]]) -> None:
        """Does nothing if an earlier run has stored that many documents."""
        if self.count(container) != count:
            began = time.perf_counter()
            self.client.container(container).put_many(documents)
            say(f"{container} has {count} documents after a load of {time.perf_counter() - began:.0f} s")
            expect(self.count(container), count, "a load")

    def index(self, container: str, definition: str) -> None:
        stored = self.client.container(container)
        name = stored.create_index(definition).name
        # The client's own waiting would add up to a second to the time of a build.
        wait_until(
            lambda: any(index.name == name and index.state == "complete" for index in stored.indexes()),
            f"the index {name}",
            6 * TIMEOUT_S,
        )

    def settle(self) -> None:
        settle([node.pid for node in self.cluster.nodes], IDLE_SHARE, TIMEOUT_S)

    def texts(self, query: str, value: object) -> list[str]:
        return self.client.query(query, {"q": value}).texts()

    def profile(self, query: str, binding: str) -> str:
        done = self.cluster.run_cli("query", "--profile", "--timeout", "10m", "--var", binding, query)
        if done.returncode:
            raise BenchmarkError(f"a profiled query has failed: {done.stderr}")
        return done.stderr


@contextlib.contextmanager
def database(nodes: list[Node]) -> Iterator[Database]:
    """The data is outside the directory of the `Cluster`, which deletes that."""
    cluster = Cluster(0)
    cluster.nodes = nodes
    with cluster, phoenixmldb.Client(cluster.endpoints, timeout=TIMEOUT_S) as client:
        yield Database(cluster, client)


def directory(options: argparse.Namespace, name: str) -> Path:
    path = Path(options.work, name)
    path.mkdir(exist_ok=True)
    return path


def standalone(options: argparse.Namespace, name: str, shards: int) -> contextlib.AbstractContextManager[Database]:
    home, port = directory(options, f"{name}-{shards}-shards"), options.port + PORT_OF_SHARDS[shards]
    return database([NodeOnPort("node1", home, port, ["--shards", str(shards)])])


@contextlib.contextmanager
def postgresql(options: argparse.Namespace, name: str) -> Iterator[Callable[..., Connection]]:
    """Yields a function that opens a connection with the given settings."""
    home, port = directory(options, f"{name}-postgresql"), options.port + PORT_OF_POSTGRESQL
    tools, data = options.postgresql / "bin", home / "data"
    process: dict[str, Any] = {"cwd": home}
    # PostgreSQL refuses to run as root.
    if os.geteuid() == 0:
        shutil.chown(home, "postgres")
        process["user"] = "postgres"
    if not data.exists():
        create = [tools / "initdb", "--auth=trust", "--locale=C", "--encoding=UTF8", "--username=bench", "-D", data]
        if (created := subprocess.run(create, capture_output=True, text=True, check=False, **process)).returncode:
            raise BenchmarkError(f"initdb has failed: {created.stderr}")
    command = [f"{tools}/postgres", "-D", str(data), f"--port={port}", "--listen_addresses=127.0.0.1"]
    command += ["--unix_socket_directories=", "--shared_buffers=1GB", "--work_mem=64MB", "--maintenance_work_mem=1GB"]
    command += ["--max_wal_size=4GB", "--jit=off", "--random_page_cost=1.1"]
    with contextlib.ExitStack() as stack:
        stack.enter_context(peer_process(command, home / "log", lambda: accepts(port), signal.SIGINT, **process))

        def session(*settings: str) -> Connection:
            connection = stack.enter_context(connect(port))
            for setting in settings:
                connection.execute(f"set {setting}")
            return connection

        yield session


def load_table(connection: Connection, table: str, columns: str, rows: Iterable[Sequence[object]], *after: str) -> None:
    """Does nothing if an earlier run has created the table."""
    if column(connection, "select to_regclass(%s)", table) != [None]:
        return
    with connection.transaction():
        connection.execute(f"create table {table} ({columns})")
        with connection.cursor().copy(f"copy {table} from stdin") as copy:
            for row in rows:
                copy.write_row(row)
        for statement in after:
            connection.execute(statement)
    connection.execute(f"vacuum analyze {table}")
    connection.execute("checkpoint")


def column(connection: Connection, query: str, value: object) -> list[Any]:
    return [row[0] for row in connection.execute(query, [value])]


def searches_needed(options: argparse.Namespace) -> int:
    """One more than are timed, for the profile."""
    return int(WARM_UP_SEARCHES + ROUNDS * options.searches + 1)


def in_turn(names: Iterable[str], round_number: int) -> list[str]:
    """Each round begins with another system, because the first one may meet the background work of the last."""
    order = list(names)
    first = round_number % len(order)
    return order[first:] + order[:first]


def summary(rounds: Mapping[str, list[float]], unit: str) -> Figures:
    """A ratio above 1 means that PhoenixmlDb is that many times as fast as the peer."""
    medians = {name: statistics.median(times) for name, times in rounds.items()}
    figures: Figures = {}
    for name, times in rounds.items():
        figures[name] = {unit: round(medians[name], 3), "rounds": [round(one, 3) for one in times]}
        if name.startswith(OURS):
            peers = (peer for peer in medians if not peer.startswith(OURS))
            figures[name] |= {f"ratio to {peer}": round(medians[peer] / medians[name], 2) for peer in peers}
    return figures


def measure(
    systems: Mapping[str, Callable[[int], T]], options: argparse.Namespace, databases: Iterable[Database]
) -> tuple[Figures, dict[str, list[T]]]:
    """Gives each system each numbered search once, and returns the times and all answers."""
    answers = {name: [search(number) for number in range(WARM_UP_SEARCHES)] for name, search in systems.items()}
    # The first searches can start builds of columns and automatic indexes.
    for one in databases:
        one.settle()
    rounds: dict[str, list[float]] = {name: [] for name in systems}
    for round_number in range(ROUNDS):
        for name in in_turn(systems, round_number):
            times_ms = []
            for _ in range(options.searches):
                began = time.perf_counter()
                answers[name].append(systems[name](len(answers[name])))
                times_ms.append((time.perf_counter() - began) * 1e3)
            rounds[name].append(statistics.median(times_ms))
    return summary(rounds, "ms"), answers


def note(report: Figures, case: str, figures: Figures) -> None:
    """Also prints the figures, so that a later failure does not lose them."""
    report[case] = figures
    say(f"{case}: {figures}")


def closest(frequencies: Mapping[str, int], wanted: float, count: int) -> list[str]:
    """The words that are in about as many documents as wanted, in an order that favors no round."""
    if len(frequencies) < count:
        raise BenchmarkError(f"the documents have too few different words for {count} searches; lower --searches")
    words = sorted(frequencies, key=lambda word: (abs(frequencies[word] - wanted), scrambled(word)))
    return sorted(words[:count], key=scrambled)


def scrambled(text: str) -> bytes:
    return hashlib.sha256(text.encode()).digest()


def page_query(container: str, search_options: str, facets: Mapping[str, str], title: str, hit: str) -> str:
    counts = "".join(
        f"for $a in $hits group by $key := string($a/{path}) return '{name} ' || $key || ' ' || count($a),\n"
        for name, path in facets.items()
    )
    return f"""declare variable $q as xs:string external;
let $hits := collection('{container}')/article[ft:contains(., $q{search_options})]
return ('total ' || count($hits),
{counts}subsequence(
  for $a in $hits
  let score $text := ft:contains($a, $q{search_options})
  let score $title := ft:contains($a/{title}, $q{search_options})
  order by $text + 3 * $title descending
  return {hit}, 1, {PAGE_HITS}))"""


# Search pages and suggestions on generated articles

VOCABULARY_WORDS = 50_000
TITLE_WORDS = 8
BODY_WORDS = (200, 400)
FACETS = {"year": "year", "journal": "journal", "type": "@type"}
HIT_SHARES = {"common word": 0.25, "rare word": 0.005}
PREFIX_LETTERS = (2, 4)

ARTICLE_COLUMNS = """year text, journal text, type text, title text, body text, words tsvector generated always as
(setweight(to_tsvector('simple', title), 'A') || to_tsvector('simple', body)) stored"""
PAGE_SQL = f"""with hits as materialized (
  select year, journal, type, title, ts_rank(words, query) as rank
  from articles, plainto_tsquery('simple', %s) query where words @@ query)
select 'total ' || count(*) from hits
union all select 'year ' || year || ' ' || count(*) from hits group by year
union all select 'journal ' || journal || ' ' || count(*) from hits group by journal
union all select 'type ' || type || ' ' || count(*) from hits group by type
union all (select 'hit ' || title from hits order by rank desc limit {PAGE_HITS})"""
SUGGESTIONS = f"""declare variable $q as xs:string external;
for $found in ft:words(collection('articles')/article, $q, {PAGE_HITS})
return $found?word || ' ' || $found?documents"""


class Articles:
    """Articles whose words follow Zipf's law. Each is a row of its facets, its title and its body."""

    def __init__(self, count: int) -> None:
        random = np.random.default_rng(1)
        syllables = np.array([consonant + vowel for consonant in "bcdfghjklmnpqrstvwxz" for vowel in "aeiou"])
        drawn = dict.fromkeys("".join(word) for word in random.choice(syllables, (2 * VOCABULARY_WORDS, 3)))
        vocabulary = list(drawn)[:VOCABULARY_WORDS]
        cumulative = np.cumsum(1 / np.arange(1, VOCABULARY_WORDS + 1))
        self.rows: list[tuple[str, ...]] = []
        self.frequencies: Counter[str] = Counter()
        for _ in range(count):
            length = TITLE_WORDS + random.integers(*BODY_WORDS)
            words = [
                vocabulary[rank] for rank in cumulative.searchsorted(random.random(length) * cumulative[-1]).tolist()
            ]
            facets = str(random.integers(1996, 2026)), f"J{random.integers(20)}", f"t{random.integers(5)}"
            self.rows.append((*facets, " ".join(words[:TITLE_WORDS]), " ".join(words[TITLE_WORDS:])))
            self.frequencies.update(set(words))

    def documents(self) -> Iterator[tuple[str, str]]:
        for number, (year, journal, kind, title, body) in enumerate(self.rows):
            fields = f"<year>{year}</year><journal>{journal}</journal><title>{title}</title><body>{body}</body>"
            yield f"{number}.xml", f'<article type="{kind}">{fields}</article>'

    def counts(self, words: list[str]) -> dict[str, set[str]]:
        """The lines with the total and the facets on the page of each word."""
        hits: dict[str, list[tuple[str, ...]]] = {word: [] for word in words}
        wanted = set(words)
        for row in self.rows:
            for word in wanted.intersection(f"{row[-2]} {row[-1]}".split()):
                hits[word].append(row)
        lines = {word: {f"total {len(rows)}"} for word, rows in hits.items()}
        for (word, rows), (at, facet) in itertools.product(hits.items(), enumerate(FACETS)):
            lines[word] |= {f"{facet} {key} {count}" for key, count in Counter(row[at] for row in rows).items()}
        return lines

    def suggestions(self, prefix: str) -> list[str]:
        found = sorted((-count, word) for word, count in self.frequencies.items() if word.startswith(prefix))
        return [f"{word} {-count}" for count, word in found[:PAGE_HITS]]


class TantivyArticles:
    def __init__(self, home: Path, articles: Articles) -> None:
        builder = tantivy.SchemaBuilder()
        for facet in FACETS:
            builder.add_text_field(facet, fast=True, tokenizer_name="raw")
        builder.add_text_field("title", stored=True)
        # Like our index on the article, this field includes the title.
        builder.add_text_field("text", stored=True)
        self._index = tantivy.Index(builder.build(), str(home))
        if self._index.searcher().num_docs == 0:
            writer = self._index.writer(heap_size=1 << 30, num_threads=1)
            for year, journal, kind, title, body in articles.rows:
                text = f"{title} {body}"
                writer.add_document(tantivy.Document(year=year, journal=journal, type=kind, title=title, text=text))
            writer.commit()
            writer.wait_merging_threads()
            self._index.reload()
        self._searcher = self._index.searcher()

    def page(self, word: str) -> list[str]:
        query = self._index.parse_query(word, ["title", "text"], field_boosts={"title": 3.0})
        facets = self._searcher.aggregate(query, {facet: {"terms": {"field": facet, "size": 100}} for facet in FACETS})
        lines = [f"total {sum(bucket['doc_count'] for bucket in facets['type']['buckets'])}"]
        lines += [f"{facet} {one['key']} {one['doc_count']}" for facet in FACETS for one in facets[facet]["buckets"]]
        best = self._searcher.search(query, PAGE_HITS, count=False).hits
        return lines + [f"hit {self._searcher.doc(address).get_first('title')}" for _, address in best]

    def suggestions(self, prefix: str) -> list[str]:
        return [f"{word} {count}" for word, count in self._searcher.terms_with_prefix("text", prefix, limit=PAGE_HITS)]


def measure_words(
    case: str,
    query: str,
    words: list[str],
    ours: Mapping[str, Database],
    peers: Mapping[str, Callable[[str], list[str]]],
    options: argparse.Namespace,
) -> tuple[Figures, dict[str, list[list[str]]]]:
    def numbered(search: Callable[[str], list[str]]) -> Callable[[int], list[str]]:
        return lambda number: search(words[number])

    systems = {name: functools.partial(one.texts, query) for name, one in ours.items()} | dict(peers)
    measured = measure({name: numbered(search) for name, search in systems.items()}, options, ours.values())
    for name, one in ours.items() if options.profile else ():
        say(f"profile of {case} on {name}:\n{one.profile(query, f'q={words[-1]}')}")
    return measured


def both_shard_counts(stack: contextlib.ExitStack, options: argparse.Namespace, name: str) -> dict[str, Database]:
    return {
        f"{OURS}, {shards} shard{'s' * (shards > 1)}": stack.enter_context(standalone(options, name, shards))
        for shards in PORT_OF_SHARDS
    }


def page(options: argparse.Namespace) -> Figures:
    report: Figures = {}
    for count in options.articles:
        with contextlib.ExitStack() as stack:
            report |= page_of(stack, count, options)
    return report


def page_of(stack: contextlib.ExitStack, count: int, options: argparse.Namespace) -> Figures:
    articles, name = Articles(count), f"page-{count}"
    ours = both_shard_counts(stack, options, name)
    for one in ours.values():
        one.load("articles", count, articles.documents())
        one.index("articles", "article as text")
        one.index("articles", "title as text")
        one.settle()
    peers: dict[str, Callable[[str], list[str]]] = {}
    suggesters: dict[str, Callable[[str], list[str]]] = {}
    if not options.no_peers:
        connection = stack.enter_context(postgresql(options, name))()
        load_table(connection, "articles", ARTICLE_COLUMNS, articles.rows, "create index on articles using gin (words)")
        peers[POSTGRESQL] = functools.partial(column, connection, PAGE_SQL)
        embedded = TantivyArticles(directory(options, f"{name}-tantivy"), articles)
        peers[TANTIVY], suggesters[TANTIVY] = embedded.page, embedded.suggestions

    report: Figures = {}
    query = page_query("articles", "", FACETS, "title", "'hit ' || $a/title")
    for kind, share in HIT_SHARES.items():
        case, words = (
            f"{count} articles, {kind}",
            closest(articles.frequencies, share * count, searches_needed(options)),
        )
        figures, answers = measure_words(case, query, words, ours, peers, options)
        counts = articles.counts(words)
        for system, pages in answers.items():
            for word, lines in zip(words, pages, strict=False):
                counted = [line for line in lines if not line.startswith("hit ")]
                expect(sorted(counted), sorted(counts[word]), f"the counts of '{word}' on {system}")
                hits = min(PAGE_HITS, articles.frequencies[word])
                expect(len(lines) - len(counted), hits, f"the length of the page of '{word}' on {system}")
        note(report, case, {"hits": statistics.median(articles.frequencies[word] for word in words)} | figures)

    for letters in PREFIX_LETTERS:
        completions = Counter(word[:letters] for word in articles.frequencies)
        prefixes = closest(completions, statistics.mean(completions.values()), searches_needed(options))
        case = f"{count} articles, suggestions for {letters} letters"
        figures, answers = measure_words(case, SUGGESTIONS, prefixes, ours, suggesters, options)
        for system, lists in answers.items():
            for prefix, lines in zip(prefixes, lists, strict=False):
                expect(lines, articles.suggestions(prefix), f"the suggestions for '{prefix}' on {system}")
        note(report, case, {"words": statistics.median(completions[prefix] for prefix in prefixes)} | figures)
    return report


# The complete page on real articles

JATS_FACETS = {
    "year": "front/article-meta/pub-date[1]/year",
    "journal": "front/journal-meta/journal-id[1]",
    "type": "@article-type",
}
JATS_TITLE = "front/article-meta/title-group/article-title"
JATS_HIT_SHARE = 0.5
STEMMING = "map { 'stemming': true() }"


def real_articles(options: argparse.Namespace) -> Figures:
    files = sorted(options.jats.glob("*.xml"))
    frequencies: Counter[str] = Counter()
    for file in files:
        text = " ".join(ElementTree.parse(file).getroot().itertext())
        frequencies.update(set(re.findall(r"\b[a-z]{5,}\b", text.lower())))
    # Words with the same stem would repeat a search.
    by_stem = {word[:5]: word for word in sorted(frequencies, key=lambda word: (frequencies[word], word))}
    distinct = {word: frequencies[word] for word in by_stem.values()}
    profiled, *words = closest(distinct, JATS_HIT_SHARE * len(files), searches_needed(options) + 1)
    hit = f"<hit>{{ string($a/{JATS_TITLE}), ft:snippets($a/body, $q, (), {STEMMING})[position() le 2] }}</hit>"
    query = page_query("jats", f", {STEMMING}", JATS_FACETS, JATS_TITLE, hit)
    report: Figures = {}
    with contextlib.ExitStack() as stack:
        ours = both_shard_counts(stack, options, f"jats-{scrambled(' '.join(file.name for file in files)).hex()[:8]}")
        for one in ours.values():
            one.load("jats", len(files), ((file.name, file) for file in files))
            one.index("jats", "article as text in en")
            one.index("jats", "article-title as text in en")
            one.settle()
        case = f"{len(files)} real articles"
        figures, answers = measure_words(case, query, words, ours, {}, options)
        for word, first, second in zip(words, *answers.values(), strict=False):
            # The order of groups is not defined.
            expect(sorted(second), sorted(first), f"the page of '{word}' on 16 shards")
        for name, one in ours.items():
            read = re.findall(r"([\d,]+) documents? read", one.profile(query, f"q={profiled}"))
            figures[name]["documents read"] = sum(int(count.replace(",", "")) for count in read)
        totals = [int(lines[0].split()[1]) for lines in next(iter(answers.values()))]
        note(report, case, {"hits": statistics.median(totals)} | figures)
    return report


# Vectors

BLOCK_VECTORS = 10_000
CLUSTERS = 1_000
# The lengths of the noise around a generated center, and around a real embedding, both of length 1.
CLUSTER_NOISE = 0.7
EMBEDDING_NOISE = 0.25
# One real embedding in so many is kept for searches, and not stored.
HELD_OUT_PART = 5
# pgvector adds 32-bit floats, so it may order similarities differently that are this close.
TIE_MARGIN = 1e-6
VECTOR_INDEX = "embedding"

EXACT_SCAN = ("enable_indexscan = off",)
HNSW = ("enable_seqscan = off",)
ITERATIVE_HNSW = (*HNSW, "hnsw.iterative_scan = relaxed_order")


@dataclass(frozen=True)
class VectorCase:
    name: str
    peer_settings: tuple[str, ...]
    percent: int = 100
    candidates: int | None = None

    def query(self, container: str) -> str:
        predicate = f"[bucket < {self.percent}]" if self.percent < 100 else ""
        options = f", map {{ 'candidates': {self.candidates} }}" if self.candidates else ""
        return f"""declare variable $q external;
(for $c in collection('{container}')/map{predicate}
 order by dbxml:similarity($c/embedding, $q{options}) descending
 return string($c/number))[position() le {PAGE_HITS}]"""

    def sql(self, table: str) -> str:
        condition = f"where bucket < {self.percent}" if self.percent < 100 else ""
        return f"select number from {table} {condition} order by embedding <=> %s::vector limit {PAGE_HITS}"


EXACT = VectorCase("exact, against a scan", EXACT_SCAN)
CANDIDATES = VectorCase("100 candidates, against HNSW", HNSW, candidates=100)
VECTOR_CASES: tuple[VectorCase, ...] = (
    EXACT,
    VectorCase("exact, 10% match, against a scan", EXACT_SCAN, percent=10),
    VectorCase("exact, 1% match, against a scan", EXACT_SCAN, percent=1),
    VectorCase("exact, 1% match, against iterative HNSW", ITERATIVE_HNSW, percent=1),
    VectorCase("exact, against HNSW", HNSW),
    CANDIDATES,
)


def normalized(rows: NDArray[np.floating[Any]]) -> Floats:
    return np.asarray(rows / np.linalg.norm(rows, axis=1, keepdims=True), dtype="<f4")


def packed(vector: Floats) -> str:
    return base64.b64encode(vector.tobytes()).decode()


def literal(vector: Floats) -> str:
    """Nine digits identify a 32-bit float. This form is both JSON and the input of pgvector."""
    return f"[{','.join([f'{number:.9g}' for number in vector.tolist()])}]"


@dataclass(frozen=True)
class Vectors:
    """Vectors around centers. Each is a function of its number, so that a million need not be held in memory."""

    centers: Floats
    noise: float
    """With 0, the vectors are the centers themselves."""
    searches: Iterator[Floats]

    @classmethod
    def of(cls, options: argparse.Namespace) -> "Vectors":
        random = np.random.default_rng(1)
        if options.embeddings:
            rows = normalized(random.permutation(np.load(options.embeddings)))
            held_out = len(rows) // HELD_OUT_PART
            return cls(rows[held_out:], EMBEDDING_NOISE, iter(rows[:held_out]))
        centers = normalized(random.standard_normal((CLUSTERS, options.dimensions)))
        return cls(
            centers, CLUSTER_NOISE, (cls.around(centers, CLUSTER_NOISE, random, 1)[0] for _ in itertools.count())
        )

    @staticmethod
    def around(centers: Floats, noise: float, random: np.random.Generator, count: int) -> Floats:
        offsets = normalized(random.standard_normal((count, centers.shape[1]), dtype=np.float32))
        return normalized(centers[random.integers(len(centers), size=count)] + noise * offsets)

    @property
    def fingerprint(self) -> str:
        return hashlib.sha256(self.centers.tobytes()).hexdigest()[:8]

    @property
    def index(self) -> str:
        return f"{VECTOR_INDEX} as vector({self.centers.shape[1]})"

    def blocks(self, start: int, end: int) -> Iterator[Floats]:
        if not self.noise:
            yield self.centers[start:end]
            return
        for first in range(start - start % BLOCK_VECTORS, end, BLOCK_VECTORS):
            block = self.around(self.centers, self.noise, np.random.default_rng([2, first]), BLOCK_VECTORS)
            yield block[max(start - first, 0) : end - first]

    def numbered(self, start: int, end: int) -> Iterator[tuple[int, Floats]]:
        return enumerate(itertools.chain.from_iterable(self.blocks(start, end)), start)

    def documents(self, start: int, end: int, form: str) -> Iterator[tuple[str, str]]:
        for number, vector in self.numbered(start, end):
            embedding = f'"{packed(vector)}"' if form == "base64" else literal(vector)
            yield f"{number}.json", f'{{"number":{number},"bucket":{number % 100},"embedding":{embedding}}}'

    def take_searches(self, count: int) -> Floats:
        """No vector is returned twice."""
        if len(taken := list(itertools.islice(self.searches, count))) < count:
            raise BenchmarkError("there are too few embeddings for so many searches; lower --searches")
        return np.stack(taken)

    def similarities(self, searches: Floats, count: int, percent: int) -> Floats:
        """A row for each search, in which the vectors that fail the filter are infinitely far."""
        precise = searches.astype(np.float64)
        rows: Floats = np.hstack([(precise @ block.T).astype(np.float32) for block in self.blocks(0, count)])
        rows[:, np.arange(count) % 100 >= percent] = -np.inf
        return rows


def recall(similarities: Floats, answers: list[list[int]]) -> float:
    found = wanted = 0
    for row, numbers in zip(similarities, answers, strict=False):
        best = np.partition(row, -PAGE_HITS)[-PAGE_HITS:]
        best = best[np.isfinite(best)]
        found += int(np.sum(row[list(set(numbers))] >= best.min() - TIE_MARGIN))
        wanted += len(best)
    return round(found / wanted, 4)


def measure_vectors(
    case: VectorCase,
    container: str,
    count: int,
    vectors: Vectors,
    ours: Database,
    peer: Connection | None,
    options: argparse.Namespace,
) -> Figures:
    searches = vectors.take_searches(searches_needed(options))
    query, sql, literals = case.query(container), case.sql(container), [literal(vector) for vector in searches]
    values = [vector.tobytes() if options.form == "base64" else vector.tolist() for vector in searches]
    systems: dict[str, Callable[[int], list[int]]] = {OURS: lambda at: list(map(int, ours.texts(query, values[at])))}
    if peer:
        systems[POSTGRESQL] = lambda at: column(peer, sql, literals[at])
    figures, answers = measure(systems, options, [ours])
    if options.profile:
        binding = f"q:=xs:base64Binary('{packed(searches[-1])}')"
        say(f"profile of {count} vectors, {case.name}:\n{ours.profile(query, binding)}")

    similarities = vectors.similarities(searches, count, case.percent)
    for name, lists in answers.items():
        figures[name]["recall"] = recall(similarities, lists)
    if not case.candidates:
        expect(figures[OURS]["recall"], 1, f"the recall of '{case.name}'")
    if peer and case.peer_settings == EXACT_SCAN:
        pairs = list(zip(answers[OURS], answers[POSTGRESQL], strict=True))
        for row, (own, other) in zip(similarities, pairs, strict=False):
            if len(own) != len(other) or not np.allclose(row[own], row[other], rtol=0, atol=TIE_MARGIN):
                expect(own, other, f"'{case.name}', compared with pgvector")
        figures["identical answers"] = f"{sum(own == other for own, other in pairs)} of {len(pairs)}"
    return figures


def build_indexes(
    container: str, vectors: Vectors, ours: Database, peer: Connection | None, rounds: int
) -> Figures | None:
    """A build ends with a first search, so that no system can leave work to that. Without rounds, indexes are kept."""
    first = vectors.centers[0]

    def drop_ours() -> None:
        ours.client.container(container).delete_index(VECTOR_INDEX, if_exists=True)

    def build_ours() -> None:
        ours.index(container, vectors.index)
        ours.texts(EXACT.query(container), first.tobytes())

    systems: dict[str, tuple[Callable[[], object], Callable[[], object]]] = {OURS: (drop_ours, build_ours)}
    if peer:

        def build_hnsw() -> None:
            method = "hnsw (embedding vector_cosine_ops)"
            peer.execute(f"create index if not exists {container}_hnsw on {container} using {method}")
            column(peer, EXACT.sql(container), literal(first))

        systems[POSTGRESQL] = lambda: peer.execute(f"drop index if exists {container}_hnsw"), build_hnsw
    times: dict[str, list[float]] = {name: [] for name in systems}
    for round_number in range(max(rounds, 1)):
        for name in in_turn(systems, round_number):
            drop, build = systems[name]
            if rounds:
                drop()
            ours.settle()
            began = time.perf_counter()
            build()
            times[name].append(time.perf_counter() - began)
    if peer:
        # Otherwise the index would be written out during the searches.
        peer.execute("checkpoint")
    return summary(times, "s") if rounds else None


def vector_search(options: argparse.Namespace) -> Figures:
    vectors = Vectors.of(options)
    sets = [("chunks", f"{options.vectors} vectors", options.vectors, vectors, VECTOR_CASES, options.builds)]
    if options.embeddings:
        real, count = Vectors(vectors.centers, 0, vectors.searches), len(vectors.centers)
        sets.append(("embeddings", f"{count} real embeddings", count, real, (EXACT, CANDIDATES), 0))
    report: Figures = {}
    name = f"vectors-{options.vectors}-{vectors.fingerprint}"
    with contextlib.ExitStack() as stack:
        ours = stack.enter_context(standalone(options, f"{name}-{options.form}", options.shards))
        session = None if options.no_peers else stack.enter_context(postgresql(options, name))
        for container, title, count, stored, cases, builds in sets:
            ours.load(container, count, stored.documents(0, count, options.form))
            if peer := session and session():
                peer.execute("create extension if not exists vector")
                rows = ((number, number % 100, literal(vector)) for number, vector in stored.numbered(0, count))
                load_table(
                    peer, container, f"number int, bucket int, embedding vector({stored.centers.shape[1]})", rows
                )
            if built := build_indexes(container, stored, ours, peer, builds):
                note(report, f"{title}, build", built)
            for case in cases:
                peer = session and session(f"hnsw.ef_search = {options.ef_search}", *case.peer_settings)
                figures = measure_vectors(case, container, count, stored, ours, peer, options)
                note(report, f"{title}, {case.name}", figures)
    return report


# Growth within a memory limit

CLUSTER_NODES = 3


@contextlib.contextmanager
def started_within(node: Node, memory_mib: int) -> Iterator[None]:
    """Runs a node in a cgroup of its own. It inherits that from this process, because it sizes its caches at once."""
    own = re.search(r"^\d+:memory:(.*)$", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
    if not own or os.geteuid() != 0:
        raise BenchmarkError("the part 'scale' needs root and cgroup v1")
    parent = Path(f"/sys/fs/cgroup/memory{own[1]}")
    cgroup = parent / f"search-{os.getpid()}-{node.name}"
    cgroup.mkdir()
    try:
        for limit in (cgroup / "memory.limit_in_bytes", cgroup / "memory.memsw.limit_in_bytes"):
            if limit.exists():
                limit.write_text(str(memory_mib << 20))
        (cgroup / "cgroup.procs").write_text(str(os.getpid()))
        try:
            node.start()
        finally:
            (parent / "cgroup.procs").write_text(str(os.getpid()))
        yield
    finally:
        node.kill()
        cgroup.rmdir()


def peak_resident_mib(node: Node) -> int:
    node.check_alive()
    return int(Path(f"/proc/{node.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) >> 10


def scale(options: argparse.Namespace) -> Figures:
    vectors = Vectors.of(options)
    home = directory(options, f"scale-{vectors.fingerprint}-{options.form}-{options.replicas}-replicas")
    ports = [options.port + PORT_OF_CLUSTER + 2 * number for number in range(CLUSTER_NODES)]
    nodes: list[Node] = []
    for number, port in enumerate(ports, 1):
        peers = ",".join(f"127.0.0.1:{other + 1}" for other in ports if other != port)
        arguments = ["--cluster", "--raft-port", str(port + 1), "--peers", peers, "--replicas", str(options.replicas)]
        # The nodes share the cores, so a load would delay their heartbeats beyond the default election timeout.
        nodes.append(NodeOnPort(f"node{number}", home, port, [*arguments, "--raft-profile", "wan"]))
    report: Figures = {}
    with contextlib.ExitStack() as stack:
        for node in nodes:
            stack.enter_context(started_within(node, options.memory))
        ours = stack.enter_context(database(nodes))
        kept = ours.count("chunks")
        ours.index("chunks", vectors.index)
        # An interrupted load leaves gaps, so only the count of a finished one says where to continue.
        finished = home / "loaded"
        for count in options.steps:
            if count < kept:
                say(f"skipping the step to {count} vectors, because an earlier run has stored {kept}")
                continue
            start = int(finished.read_text()) if finished.exists() else 0
            ours.load("chunks", count, vectors.documents(start, count, options.form))
            finished.write_text(str(count))
            ours.settle()
            figures = measure_vectors(EXACT, "chunks", count, vectors, ours, None, options)[OURS]
            figures["ms per million"] = round(figures["ms"] / count * 1e6, 1)
            figures["peak resident MiB"] = [peak_resident_mib(node) for node in nodes]
            note(report, f"{count} vectors", figures | {"limit MiB": options.memory})
    return report


PARTS = {"page": page, "vectors": vector_search, "scale": scale, "articles": real_articles}


def run(options: argparse.Namespace) -> Figures:
    with contextlib.ExitStack() as stack:
        if not options.work:
            options.work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="phoenixmldb-bench-")))
            # PostgreSQL may run as another user.
            options.work.chmod(0o755)
        options.work.mkdir(parents=True, exist_ok=True)
        return {part: PARTS[part](options) for part in options.parts}


def main() -> None:
    parser = argparse.ArgumentParser(
        "tests/bench/shop/run search", description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter
    )

    def path(text: str) -> Path:
        return Path(text).resolve()

    add, most = parser.add_argument, 100_000_000
    add("binaries", type=binaries, help="the directory with the shipped binaries")
    add("parts", nargs="+", choices=PARTS, help="what to measure")
    add("--postgresql", type=path, help="an installation of PostgreSQL with pgvector, above its bin directory")
    add("--no-peers", action="store_true", help="measure PhoenixmlDb alone")
    add("--work", type=path, help="keep the data in this directory, and reuse what it has")
    add("--profile", action="store_true", help="print the profile of one search of each kind")
    add("--searches", type=whole_number(1, 1_000), default=15, help="searches in each of the three rounds")
    add("--port", type=whole_number(1_024, 65_000), default=24_300, help="the first of eleven loopback ports")
    add("--articles", type=whole_numbers(100, most), default="300,50000", help="page: sizes of the containers")
    add("--jats", type=path, help="articles: a directory of JATS files")
    add("--vectors", type=whole_number(1_000, most), default=100_000, help="vectors: size of the container")
    add("--shards", type=int, choices=PORT_OF_SHARDS, default=16, help="vectors: shards of the node")
    add("--builds", type=whole_number(0, 9), default=ROUNDS, help="vectors: timed builds; 0 keeps existing indexes")
    add("--ef-search", type=whole_number(PAGE_HITS, 1_000), default=40, help="vectors: pgvector's hnsw.ef_search")
    add("--embeddings", type=path, help="vectors, scale: a .npy file of real embeddings to derive the vectors from")
    add("--dimensions", type=whole_number(2, 2_000), default=384, help="vectors, scale: length of generated vectors")
    add("--form", choices=("base64", "array"), default="base64", help="vectors, scale: how vectors are stored and sent")
    add("--steps", type=whole_numbers(1_000, most), default="250000,500000,1000000", help="scale: numbers of vectors")
    add("--memory", type=whole_number(256, 1 << 20), default=2_048, help="scale: limit of each node, in MiB")
    add("--replicas", type=whole_number(1, CLUSTER_NODES), default=3, help="scale: replicas of each shard")
    options = parser.parse_args()
    has_postgresql = options.postgresql and (options.postgresql / "bin/postgres").is_file()
    if {"page", "vectors"} & set(options.parts) and not (options.no_peers or has_postgresql):
        parser.error("pass --postgresql with a directory that has bin/postgres, or --no-peers")
    if "articles" in options.parts and not (options.jats and any(options.jats.glob("*.xml"))):
        parser.error("the part 'articles' needs --jats with a directory that has .xml files")
    print_report(run, options)


if __name__ == "__main__":
    main()
