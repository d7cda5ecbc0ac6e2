// SQLSystemCatalog: the tables of `pg_catalog` and `information_schema`, and the functions that inspect or change a session.
//
// FileStore stores none of PostgreSQL's system tables. A `SystemTable` has PostgreSQL's columns and a function that computes its
// rows when a statement reads it, from the descriptors in the transaction's catalog (Docs/Decisions/0076). A `SystemView` gives
// that function the catalog as the session sees it, and writes definitions as text.
//
// The system functions, such as `nextval`, `set_config` and `pg_get_indexdef`, differ from those of SQLFunctions in that they use
// `Call.session`.
//
// The binder and the executor need these tables and functions, but are in lower modules. Their `StatementContext` gets both
// from the protocol `BuiltInCatalog`, which `SystemCatalog` implements, and which the creator of an `SQLEngine` passes in.
//
// - Tables/: the rows of each family of system tables.
// - Versions/: the tables of the versions that `filestore.postgres_version` selects (Docs/Decisions/0228).
// - Tools/: what administration and monitoring tools read about machinery that FileStore lacks or has in another form.
// - Lookups/: how the value of a key column leads to the few objects whose rows must be computed (Docs/Decisions/0107).
// - Functions/: the system functions.
// - Publications/: the tables and functions for publications and their consumers.
// - AddOns/: the functions of extensions and text search that need the catalog.
// - Builtins/: which of PostgreSQL's built-in objects FileStore implements, and types such as `regprocedure`.
// - Partitions/: the tables and functions that describe partition trees.
// - Sizes/: the sizes of tables and indexes, and what a rebuild would save.
// - Statistics/: lists the statistics of columns, and restores those of a dump (Docs/Decisions/0384).
// - Inheritance/: the parents of tables, and the columns and checks that come from them.
// - Routines/: lists and prints the routines, operators and casts that users have created.
//
// # Invariants
//
// 1. A table of PostgreSQL has all of its columns in their order, or does not exist here.
// 2. The OID of a system table never changes, because stored views refer to it.
// 3. `pg_proc`, `pg_operator` and `pg_cast` are derived from the tables that the binder uses, so they list what works.
// 4. A lookup returns every row of a full scan that has the value, and no row that the scan lacks.
