"""Seeded documents of three shapes: records, prose and JSON."""

import itertools
import json
import random
from datetime import date, timedelta

RANDOM = random.Random(1)
PORTS = ["Antwerp", "Busan", "Durban", "Gdańsk", "Hamburg", "Long Beach", "Mumbai", "Santos", "Singapore", "Valencia"]
STATES = ["booked", "loaded", "held", "delivered", "delivered"]
_SYLLABLES = [start + end for start in [*"bcdfghlmnprstvw", "st", "tr"] for end in [*"aeiou", "an", "er", "ol"]]
_ENDINGS = ["", "", "", "", "s", "ed", "ing", "ly", "ation", "ness"]
VOCABULARY = ["the", "of", "and", "to", "a", "in", "was", "that", "with", "for"]
VOCABULARY += ["".join(RANDOM.choices(_SYLLABLES, k=RANDOM.randint(1, 3))) + end for end in _ENDINGS * 2000]
VOCABULARY[60:60] = ["café", "Straße", "naïve", "гавань", "λιμάνι", "港口", "—", "1848"]
# Zipf's law gives text indexes both very long and very short posting lists.
_WEIGHTS = list(itertools.accumulate(1 / rank for rank in range(1, len(VOCABULARY) + 1)))


def words(count: int) -> str:
    return " ".join(RANDOM.choices(VOCABULARY, cum_weights=_WEIGHTS, k=count))


def day() -> str:
    return str(date(2023, 1, 1) + timedelta(RANDOM.randrange(1000)))


def shipment(number: int) -> str:
    indent = RANDOM.choice(["", "\n  "])
    parcels = "".join(
        f'{indent}<parcel code="P-{RANDOM.randrange(5000):04}" pieces="{RANDOM.randint(1, 20)}">'
        f"<goods>{words(3)}</goods><weight>{RANDOM.uniform(1, 90):.1f}</weight></parcel>"
        for _ in range(RANDOM.randint(1, 7))
    )
    remark = f"<remark>{words(RANDOM.randint(4, 30))} &amp; more</remark>" if number % 3 == 0 else ""
    return (
        f'<shipment id="s{number}" state="{RANDOM.choice(STATES)}">{indent}<vessel>v{RANDOM.randrange(3000)}</vessel>'
        f"<route><from>{RANDOM.choice(PORTS)}</from><to>{RANDOM.choice(PORTS)}</to></route>{indent}<sent>{day()}</sent>"
        f"<fee>{RANDOM.uniform(1, 1000):.2f}</fee>{parcels}{remark}</shipment>"
    )


def _paragraph() -> str:
    port = RANDOM.choice(PORTS)
    inline = [f"<em>{words(2)}</em>", f'<place ref="#{port[:3]} #port">{port}</place>', f"<note>{words(6)}</note>"]
    marks = RANDOM.choices([*inline, "&#8230;", "<br/>", "<!-- checked -->"], k=RANDOM.randint(1, 4))
    return f"<p>{' '.join(f'{words(RANDOM.randint(4, 25)).capitalize()}, {mark} {words(5)}.' for mark in marks)}</p>\n"


def logbook(number: int, entries: int = 0) -> str:
    body = "".join(
        f'<entry xml:id="e{number}-{entry}" when="{day()}"><title>{words(4)}</title>\n'
        f"{''.join(_paragraph() for _ in range(RANDOM.randint(1, 6)))}</entry>"
        for entry in range(entries or RANDOM.randint(1, 10))
    )
    return (
        f'<logbook xmlns="urn:log" xmlns:m="urn:meta" xml:lang="en" n="{number}"><m:about><m:title>{words(5)}</m:title>'
        f"<m:port>{RANDOM.choice(PORTS)}</m:port></m:about>\n<body>{body}</body></logbook>"
    )


def vessel(number: int) -> str:
    calls = [{"day": day(), "hours": round(RANDOM.uniform(1, 99), 2)} for _ in range(RANDOM.randint(1, 5))]
    owner = {"name": words(2).title(), "port": RANDOM.choice(PORTS)}
    fields = {"id": f"v{number}", "tons": RANDOM.randrange(1000), "active": number % 4 > 0, "owner": owner}
    extras = {"tags": words(3).split(), "calls": calls, "last report": f'"{words(12)}"\n' if number % 2 else None}
    return json.dumps(fields | extras, ensure_ascii=number % 5 == 0)
