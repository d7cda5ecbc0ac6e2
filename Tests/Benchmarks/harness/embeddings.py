"""Real embeddings: WordNet's definitions and example sentences, through the 256-dimension model in PyPI's wordllama."""

import os
import pathlib
import random
import re
import subprocess
import sys

import numpy

from .failures import Missing

WORDNET = "/usr/share/wordnet"
# wordllama does not work with tokenizers 1.0.
PACKAGES = ["wordllama==0.4.0.post1", "tokenizers==0.22.2"]
DIMENSIONS = 256
# The wheel contains the model, but the library looks for its tokenizer only in a cache.
EMBED = """
import pathlib, sys, numpy, wordllama
model = wordllama.WordLlama.load(cache_dir=pathlib.Path(wordllama.__file__).parent, disable_download=True)
numpy.save(sys.argv[1], model.embed(sys.stdin.read().splitlines()))
"""


def texts(wordnet):
    """Returns the distinct definitions, and then the distinct examples, each in a fixed random order."""
    definitions, examples = set(), set()
    for part in ["noun", "verb", "adj", "adv"]:
        path = pathlib.Path(wordnet, f"data.{part}")
        if not path.exists():
            raise Missing(f"{path} is missing: apt-get install wordnet-base")
        for line in path.read_text(encoding="latin-1").splitlines():
            gloss = line.partition(" | ")[2]
            definitions.add(gloss.partition('"')[0].strip("; "))
            examples.update(re.findall(r'"([^"]+)"', gloss))
    lists = [sorted(definitions - {""}), sorted(examples - definitions)]
    for one in lists:
        random.Random(1).shuffle(one)
    return lists[0] + lists[1]


def load(cache, wordnet=WORDNET):
    """Returns about 160 000 rows of 256 float32. The first call computes them, and keeps them in the directory `cache`."""
    path = pathlib.Path(cache, "wordnet.npy")
    if not path.exists():
        lines = "\n".join(texts(wordnet))
        os.makedirs(cache, exist_ok=True)
        virtualenv, partial = pathlib.Path(cache, "venv"), pathlib.Path(cache, "partial.npy")
        if not (virtualenv / "bin/pip").exists():
            subprocess.run([sys.executable, "-m", "venv", virtualenv], check=True)
        subprocess.run([virtualenv / "bin/pip", "install", "--quiet", *PACKAGES], check=True)
        subprocess.run([virtualenv / "bin/python", "-c", EMBED, partial], input=lines, encoding="utf-8", check=True)
        partial.rename(path)
    return numpy.load(path)
