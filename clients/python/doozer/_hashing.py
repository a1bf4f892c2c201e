"""The hash functions of rings, as defined in client/ring/FORMAT.md."""

from __future__ import annotations

import functools
import hashlib
import struct

U64 = 2**64 - 1
P1 = 0x9E3779B185EBCA87
P2 = 0xC2B2AE3D27D4EB4F
P3 = 0x165667B19E3779F9
P4 = 0x85EBCA77C2B2AE63
P5 = 0x27D4EB2F165667C5
LOG_BITS = 38


def xxh64(data: bytes) -> int:
    """Return the 64-bit xxHash of `data` with seed 0."""
    size = len(data)
    stripes_end, words_end = size - size % 32, size - size % 8
    h = P5
    if stripes_end:
        lanes = [(P1 + P2) & U64, P2, 0, -P1 & U64]
        for stripe in struct.iter_unpack("<4Q", data[:stripes_end]):
            lanes = list(map(_xxh_round, lanes, stripe))
        h = sum(map(_rotl, lanes, (1, 7, 12, 18))) & U64
        for lane in lanes:
            h = ((h ^ _xxh_round(0, lane)) * P1 + P4) & U64
    h = (h + size) & U64
    for (word,) in struct.iter_unpack("<Q", data[stripes_end:words_end]):
        h = (_rotl(h ^ _xxh_round(0, word), 27) * P1 + P4) & U64
    tail = data[words_end:]
    if len(tail) >= 4:
        half = int.from_bytes(tail[:4], "little")
        h = (_rotl(h ^ (half * P1 & U64), 23) * P2 + P3) & U64
        tail = tail[4:]
    for byte in tail:
        h = _rotl(h ^ (byte * P5 & U64), 11) * P1 & U64
    h = (h ^ h >> 33) * P2 & U64
    h = (h ^ h >> 29) * P3 & U64
    return h ^ h >> 32


def _rotl(x: int, bits: int) -> int:
    return (x << bits | x >> 64 - bits) & U64


def _xxh_round(lane: int, word: int) -> int:
    return _rotl((lane + word * P2) & U64, 31) * P1 & U64


def md5_point(data: bytes) -> bytes:
    """Return a point on the classic ring. Points compare like big-endian numbers."""
    return hashlib.md5(data, usedforsecurity=False).digest()


def part_of(key: bytes, parts: int) -> int:
    return xxh64(key) * parts >> 64


def part_hash(part: int) -> int:
    return mix((part + 1) * 0x9E3779B97F4A7C15 & U64)


def mix(x: int) -> int:
    """The finalizer of splitmix64."""
    x = (x ^ x >> 30) * 0xBF58476D1CE4E5B9 & U64
    x = (x ^ x >> 27) * 0x94D049BB133111EB & U64
    return x ^ x >> 31


def cost(draw: int) -> int:
    """Return 64 - log2(draw) in units of 2**-38, using only integers."""
    draw = max(draw, 1)
    exponent = draw.bit_length() - 1
    fraction = draw << 64 - exponent & U64
    i, rest = fraction >> 54, fraction >> 22 & 0xFFFFFFFF
    low, high = log_table(i), log_table(i + 1)
    return (64 - exponent << LOG_BITS) - low - ((high - low) * rest >> 32)


@functools.lru_cache(maxsize=None)
def log_table(i: int) -> int:
    """Return log2(1 + i/1024) in units of 2**-38."""
    if i == 1024:
        return 1 << LOG_BITS
    x, log = 1024 + i << 53, 0
    for _ in range(LOG_BITS):
        x = x * x >> 63
        bit = x >> 64
        x, log = x >> bit, log << 1 | bit
    return log
