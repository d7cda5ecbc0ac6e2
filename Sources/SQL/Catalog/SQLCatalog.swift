// SQLCatalog: the definitions of databases, tables and other objects, and the resolution of names.
//
//     rows of a CatalogTable ─► StoredCatalog ─► CatalogSnapshot ─► NameResolver
//     one JSON descriptor       one version,     adds system tables  adds a session's
//     for each object           decoded          and implicit ones   search path
//
// Each database keeps its descriptors in one key-value table. Every transaction that changes a descriptor also rewrites the row
// `CatalogKey.version`, so a single read shows whether a `StoredCatalog` is current. A `StoredCatalog` is immutable, and the
// sessions of a lane share it. A plan is valid only with the very `StoredCatalog` for which it was made.
//
// This module only describes objects. SQLSession reads and locks the rows, and SQLDefinitions changes them.
//
// - Descriptors/: the stored form of each kind of object (Docs/Internals/Formats-sql.md), and statistics.
// - Versions/: `StoredCatalog` and its indexes, the log from which a version is brought up to date, and conflicts between
//   versions (Docs/Decisions/0106). `CatalogRow` estimates and counts their memory (Docs/Decisions/0160).
// - Dependencies/: the graph of what uses what, down to columns.
// - Changes/: what a statement has written, as the other features and the validator see it.
// - Validation/: the rules that descriptors must satisfy together, and the search for those that a statement has broken
//   (Docs/Decisions/0291).
// - ForeignKeys/: which values of a referencing column equal which values of the referenced one.
// - Partitions/: the keys and bounds of partitioned tables, and the search for the partitions that hold a key.
// - Rewrites/: the new storage of an online rewrite, and the storage that it has replaced.
// - Access/: roles, password verifiers, privileges, the policy that holds them, and audit records. The server uses them too.
// - Publications/: publications, and the replica identity of tables.
// - Statistics/: what ANALYZE measures, and the objects of CREATE STATISTICS.
// - PlanHints/: the hints that are stored for the fingerprints of statements.
// - AddOns/: installed extensions, and the configurations and dictionaries of text search.
// - Builtins/: everything that PostgreSQL 15 has built in, decoded from SQLBuiltins. It lets an error distinguish a name that
//   FileStore does not implement from one that does not exist (Docs/Decisions/0075).
// - Routines/ and Types/: the descriptors and lookups of the functions, aggregates and types that users define.
// - Views/: the options of views, materialized views, and the binder's decisions about a stored definition.
// - Expiry/: the columns by which rows expire, and their indexes.
// - Rewrites/: the requests and the new storage of online rewrites.
// - Subscriptions/: the stored state of subscriptions.
//
// # Invariants
//
// 1. Descriptors refer to each other by OID and to columns by id, so a rename changes only one descriptor. A stored OID of an implicit
//    table may be that of another cluster (ImplicitReferences.swift).
// 2. A descriptor that has been decoded is consistent. Otherwise decoding throws XX001.
// 3. The property names of descriptors are a stored format. A new property is optional, and waits for a cluster version.
