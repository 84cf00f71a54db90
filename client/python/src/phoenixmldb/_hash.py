"""The hash that assigns a document to its shard."""

import xxhash

# The bits of a compact container's hashes that depend on the document.
_COMPACT_KEY_MASK = (1 << 40) - 1


def document_hash(container: str, name: str) -> int:
    return xxhash.xxh3_64_intdigest(f"{container}\0{name}".encode(errors="replace"))


def compact_hash(container: str, name: str) -> int:
    """Like `document_hash`, for a compact container, whose hashes are adjacent."""
    return document_hash(container, "") & ~_COMPACT_KEY_MASK | document_hash(container, name) & _COMPACT_KEY_MASK
