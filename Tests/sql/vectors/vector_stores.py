"""Uses the store of LangChain or LlamaIndex that the argument names, and prints what it finds. libpq's variables name the server."""

import asyncio
import random
import sys
import uuid

TEXTS = [f"{animal} {verb} today" for animal in ("cats", "dogs", "owls", "bees") for verb in ("sleep", "hunt", "play")]
METADATA = [{"animal": text.split()[0], "rank": number} for number, text in enumerate(TEXTS)]
IDS = [str(uuid.UUID(int=number)) for number in range(len(TEXTS))]
DIMENSIONS = 24


def embed(text):
    """The elements are small multiples of 1/8, so their sums are the same in any order."""
    generator = random.Random(text)
    return [generator.randint(-40, 40) / 8 for _ in range(DIMENSIONS)]


def model():
    from langchain_core.embeddings import Embeddings

    class Model(Embeddings):
        def embed_documents(self, texts):
            return list(map(embed, texts))

        def embed_query(self, text):
            return embed(text)

    return Model()


def search(store):
    for condition in None, {"animal": "owls"}, {"$or": [{"rank": {"$gte": 9}}, {"animal": {"$in": ["cats"]}}]}:
        print([(document.page_content, score) for document, score in store.similarity_search_with_score("who hunts", 3, filter=condition)])
    print([document.page_content for document in store.max_marginal_relevance_search("who plays", 2, fetch_k=6)])


def use_langchain_collections():
    from langchain_postgres import PGVector

    store = PGVector(model(), connection="postgresql+psycopg://", collection_name="notes")
    for _ in range(2):
        store.add_texts(TEXTS, METADATA, IDS)
    search(store)
    store.delete(IDS[:4])
    search(store)
    print(store.get_by_ids(IDS[3:5]))
    store.delete_collection()
    store.drop_tables()


def use_langchain_table():
    from langchain_postgres import Column, PGEngine, PGVectorStore
    from langchain_postgres.v2.indexes import HNSWIndex, HNSWQueryOptions

    engine = PGEngine.from_connection_string("postgresql+asyncpg://")
    engine.init_vectorstore_table("notes", DIMENSIONS, metadata_columns=[Column("animal", "text"), Column("rank", "integer")])
    store = PGVectorStore.create_sync(engine, model(), "notes", metadata_columns=["animal", "rank"],
                                      index_query_options=HNSWQueryOptions(ef_search=50))
    store.add_texts(TEXTS, METADATA, IDS)
    search(store)
    store.apply_vector_index(HNSWIndex(name="near"))
    store.delete(IDS[:4])
    store.reindex("near")
    print(store.is_valid_index("near"))
    search(store)
    store.drop_vector_index("near")


def use_llama_index():
    from llama_index.core.schema import TextNode
    from llama_index.core.vector_stores import MetadataFilter, MetadataFilters, VectorStoreQuery
    from llama_index.vector_stores.postgres import PGVectorStore

    index = {"hnsw_m": 16, "hnsw_ef_construction": 64, "hnsw_ef_search": 40}
    filters = MetadataFilters(filters=[MetadataFilter(key="rank", value=3, operator=">"), MetadataFilter(key="animal", value="owls", operator="!=")])
    for name, options in ("plain", {"use_jsonb": True}), ("indexed", {"hnsw_kwargs": dict(index)}), (
            "halves", {"hnsw_kwargs": dict(index), "use_halfvec": True}):
        store = PGVectorStore(connection_string="postgresql+psycopg2://", async_connection_string="postgresql+asyncpg://", table_name=name,
                              embed_dim=DIMENSIONS, hybrid_search=True, initialization_fail_on_error=True, **options)
        store.add([TextNode(id_=id, text=text, metadata=metadata, embedding=embed(text)) for id, text, metadata in zip(IDS, TEXTS, METADATA)])
        store.delete_nodes(IDS[:1])
        queries = [VectorStoreQuery(query_embedding=embed("who hunts"), query_str="bees hunt", similarity_top_k=3, **more)
                   for more in ({}, {"filters": filters}, {"mode": "hybrid", "sparse_top_k": 1})]

        async def query_and_close():
            result = await store.aquery(queries[1])
            await store.close()
            return result

        for result in [*map(store.query, queries), asyncio.run(query_and_close())]:
            print(name, [node.text for node in result.nodes], result.similarities)


if __name__ == "__main__":
    {"langchain_collections": use_langchain_collections, "langchain_table": use_langchain_table, "llama_index": use_llama_index}[sys.argv[1]]()
