"""Operations on single documents, and transactions."""

import json
import uuid

from data import RANDOM, logbook, shipment, vessel

from client import Client, Message

LIVE = "/v1/containers/live"
# Generated in advance, which leaves the CPU to the servers.
CONTENTS = [make(n).encode() for make, count in ((shipment, 850), (vessel, 120), (logbook, 30)) for n in range(count)]
# The name and shard of each document that `put` has created. None of them is ever deleted.
_stored: list[tuple[str, int]] = []


def _new_name() -> str:
    return f"{RANDOM.randrange(20)}/{RANDOM.getrandbits(48):x}"


def _write(client: Client, name: str) -> Message:
    return {"container": "live", "name": name, "content": RANDOM.choice(CONTENTS), "write_id": client.write_id()}


async def put(client: Client) -> None:
    name, shard = RANDOM.choice(_stored) if len(_stored) > 200 and RANDOM.random() < 0.5 else (_new_name(), -1)
    response = await client.rpc("PutDocument", shard, **_write(client, name))
    if shard < 0:
        _stored.append((name, response.document.shard))


async def get(client: Client) -> None:
    name, shard = RANDOM.choice(_stored)
    await client.rpc("GetDocument", shard, container="live", name=name, consistency="CONSISTENCY_STRONG")


async def other_calls(client: Client) -> None:
    name = _new_name()
    await client.connection.call("PutDocument", _write(client, name))
    await client.connection.call("GetDocument", {"container": "live", "name": name})
    await client.rpc("DocumentExists", container="live", name=name, consistency="CONSISTENCY_STALE")
    await client.rpc("DeleteDocument", container="live", name=name, write_id=client.write_id())


async def transaction(client: Client) -> None:
    isolation = "ISOLATION_SERIALIZABLE" if RANDOM.random() < 0.3 else "ISOLATION_SNAPSHOT"
    identifier = (await client.rpc("BeginTransaction", isolation=isolation)).transaction.transaction_id
    for name, _ in RANDOM.choices(_stored, k=RANDOM.choice([1, 1, 2, 2, 4])):
        await client.rpc("TransactionGet", transaction_id=identifier, container="live", name=name)
        await client.rpc("TransactionPut", transaction_id=identifier, **_write(client, name))
    await client.rpc("CommitTransaction", transaction_id=identifier)


async def http_write(client: Client) -> None:
    path = f"{LIVE}/documents/{_new_name()}"
    headers = RANDOM.choice([{}, {}, {"phoenixml_metadata": '{"desk": "north"}'}, {"content_type": "image/png"}])
    await client.http("PUT", path, RANDOM.choice(CONTENTS), idempotency_key=uuid.uuid4().hex, **headers)
    if headers:
        await client.http(RANDOM.choice(["GET", "DELETE"]), path)


async def http_read(client: Client) -> None:
    encoding = "gzip" if RANDOM.random() < 0.1 else "identity"
    await client.http("GET", f"{LIVE}/documents/{RANDOM.choice(_stored)[0]}", accept_encoding=encoding)


async def http_transaction(client: Client) -> None:
    names = [_new_name() for _ in range(RANDOM.randint(1, 4))]
    puts = [{"op": "put", "container": "live", "name": name, "content": vessel(1)} for name in names]
    await client.http("POST", "/v1/batch", {"operations": puts})
    identifier = json.loads(await client.http("POST", "/v1/transactions"))["id"]
    path = f"{LIVE}/documents/{names[0]}?transaction={identifier}"
    await client.http("PATCH", path, {"tons": 5}, content_type="application/merge-patch+json")
    await client.http("POST", f"/v1/transactions/{identifier}/commit")


async def browse(client: Client) -> None:
    listings = [f"documents?prefix={RANDOM.randrange(20)}/&limit=100", "documents?delimiter=/"]
    for path in (*listings, f"history/{RANDOM.choice(_stored)[0]}"):
        await client.http("GET", f"{LIVE}/{path}")
    await client.http("GET", RANDOM.choice(["/metrics", "/ready", "/v1/cluster"]))
