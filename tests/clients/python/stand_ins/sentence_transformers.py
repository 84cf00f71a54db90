"""Replaces the library of this name in the test of the passage program, which then needs no model."""

import re
import zlib

import numpy as np
from numpy.typing import NDArray

DIMENSIONS = 384


class SentenceTransformer:
    """Embeds a text as the counts of its hashed words, so texts that share words are similar."""

    def __init__(self, name: str) -> None:
        self.name = name

    def encode(self, texts: list[str]) -> NDArray[np.float32]:
        vectors = np.zeros((len(texts), DIMENSIONS), np.float32)
        for vector, text in zip(vectors, texts, strict=True):
            for word in re.findall(r"\w+", text.lower()):
                vector[zlib.crc32(word.encode()) % DIMENSIONS] += 1
        return vectors
