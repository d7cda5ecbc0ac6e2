"""Searches the quickstart's table `packages` by meaning and by words. Docs/SQL/Vector-search.md explains it.

    python semantic_search.py index
    python semantic_search.py search "draw diagrams from text" [SECTION]

It connects as libpq's environment variables say.
"""

import json
import pathlib
import sys

import psycopg

SCHEMA = """
create extension if not exists vector;
drop table if exists summaries;
create table summaries (
  name text primary key,
  section text,
  summary text,
  words tsvector generated always as (to_tsvector('english', summary)) stored,
  embedding vector(256));
create index on summaries using hnsw (embedding vector_cosine_ops);
create index on summaries using gin (words)
"""

# Reciprocal rank fusion: a row scores 1 / (60 + rank) in each of the two lists.
SEARCH = """
with by_meaning as (
  select name, rank() over (order by distance) as rank
  from (select name, embedding <=> %(embedding)s as distance
        from summaries
        where %(section)s::text is null or section = %(section)s
        order by distance limit 20) nearest
), by_words as (
  select name, rank() over (order by ts_rank_cd(words, query) desc) as rank
  from summaries, websearch_to_tsquery('english', %(text)s) query
  where words @@ query and (%(section)s::text is null or section = %(section)s)
  order by rank, name limit 20
)
select name, summary
from by_meaning full join by_words using (name) join summaries using (name)
order by coalesce(1.0 / (60 + by_meaning.rank), 0) + coalesce(1.0 / (60 + by_words.rank), 0) desc, name
limit 5
"""


def load_model():
    """Returns a function from a list of texts to their embeddings, each a list of 256 numbers. The model is part of the wheel."""
    import wordllama
    model = wordllama.WordLlama.load(cache_dir=pathlib.Path(wordllama.__file__).parent, disable_download=True)
    return lambda texts: model.embed(texts).tolist()


def index(connection, embed):
    connection.execute(SCHEMA)
    rows = connection.execute(r"select name, section, split_part(description, E'\n', 1) from packages where description <> ''").fetchall()
    with connection.cursor().copy("copy summaries (name, section, summary, embedding) from stdin") as copy:
        for first in range(0, len(rows), 1000):
            part = rows[first:first + 1000]
            for row, embedding in zip(part, embed([summary for _, _, summary in part])):
                copy.write_row((*row, json.dumps(embedding)))
    connection.execute("analyze summaries")
    return len(rows)


def search(connection, embed, text, section=None):
    return connection.execute(SEARCH, {"text": text, "embedding": json.dumps(embed([text])[0]), "section": section}).fetchall()


def main(arguments):
    if arguments != ["index"] and not (arguments[:1] == ["search"] and len(arguments) in (2, 3)):
        sys.exit(__doc__)
    with psycopg.connect(autocommit=True) as connection:
        if arguments == ["index"]:
            print(f"indexed {index(connection, load_model())} packages")
        else:
            for name, summary in search(connection, load_model(), *arguments[1:]):
                print(f"{name:<24} {summary}")


if __name__ == "__main__":
    main(sys.argv[1:])
