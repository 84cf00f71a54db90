"""The hash that assigns a document to its shard: XXH3-64 with seed 0, for inputs of up to 240 bytes."""

# Longer inputs need another algorithm, which would save a hop only for unusually long names.
_INPUT_BYTES_MAX = 240

_MASK = (1 << 64) - 1
_PRIME_1 = 0x9E3779B185EBCA87
_PRIME_2 = 0xC2B2AE3D27D4EB4F
_PRIME_3 = 0x165667B19E3779F9
_PRIME_MX1 = 0x165667919E3779F9
_PRIME_MX2 = 0x9FB21C651E98DF25

# The part of the specification's default secret that short inputs use.
_SECRET = bytes.fromhex(
    "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f"
    "cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c"
    "3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8"
    "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364"
    "eac5ac8334d3ebc3"
)

# The bits of a compact container's hashes that depend on the document.
_COMPACT_KEY_MASK = (1 << 40) - 1


def compact_hash(container: str, name: str) -> int | None:
    """Like `document_hash`, for a compact container, whose hashes are adjacent."""
    prefix, hashed = document_hash(container, ""), document_hash(container, name)
    if prefix is None or hashed is None:
        return None
    return prefix & ~_COMPACT_KEY_MASK | hashed & _COMPACT_KEY_MASK


def document_hash(container: str, name: str) -> int | None:
    """Returns None if the names are too long."""
    data = f"{container}\0{name}".encode(errors="replace")
    length = len(data)
    if length > _INPUT_BYTES_MAX:
        return None
    if length <= 3:
        return _hash_1_to_3(data)
    if length <= 8:
        return _hash_4_to_8(data)
    if length <= 16:
        low = _read(_SECRET, 24) ^ _read(_SECRET, 32) ^ _read(data, 0)
        high = _read(_SECRET, 40) ^ _read(_SECRET, 48) ^ _read(data, length - 8)
        return _avalanche(length + int.from_bytes(low.to_bytes(8, "little"), "big") + high + _fold(low, high))
    total = length * _PRIME_1
    if length <= 128:
        for offset in range(0, (length + 1) // 2, 16):
            total += _mix(data, offset, 2 * offset) + _mix(data, length - offset - 16, 2 * offset + 16)
        return _avalanche(total)
    total = _avalanche(total + sum(_mix(data, offset, offset) for offset in range(0, 128, 16)))
    total += sum(_mix(data, offset, offset - 125) for offset in range(128, length - 15, 16))
    return _avalanche(total + _mix(data, length - 16, 119))


def _hash_1_to_3(data: bytes) -> int:
    combined = data[-1] | len(data) << 8 | data[0] << 16 | data[len(data) // 2] << 24
    value = _read(_SECRET, 0, 4) ^ _read(_SECRET, 4, 4) ^ combined
    value = (value ^ value >> 33) * _PRIME_2 & _MASK
    value = (value ^ value >> 29) * _PRIME_3 & _MASK
    return value ^ value >> 32


def _hash_4_to_8(data: bytes) -> int:
    value = _read(_SECRET, 8) ^ _read(_SECRET, 16) ^ (_read(data, 0, 4) << 32 | _read(data, len(data) - 4, 4))
    value = (value ^ _rotate(value, 49) ^ _rotate(value, 24)) * _PRIME_MX2 & _MASK
    value = (value ^ ((value >> 35) + len(data))) * _PRIME_MX2 & _MASK
    return value ^ value >> 28


def _read(data: bytes, offset: int, size: int = 8) -> int:
    return int.from_bytes(data[offset : offset + size], "little")


def _rotate(value: int, bits: int) -> int:
    return (value << bits | value >> (64 - bits)) & _MASK


def _fold(first: int, second: int) -> int:
    product = first * second
    return (product & _MASK) ^ (product >> 64)


def _mix(data: bytes, offset: int, secret_offset: int) -> int:
    low = _read(data, offset) ^ _read(_SECRET, secret_offset)
    return _fold(low, _read(data, offset + 8) ^ _read(_SECRET, secret_offset + 8))


def _avalanche(value: int) -> int:
    value &= _MASK
    value = (value ^ value >> 37) * _PRIME_MX1 & _MASK
    return value ^ value >> 32
