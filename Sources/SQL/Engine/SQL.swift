// SQL: PostgreSQL 15's dialect on top of a node's transactions. Docs/SQL.md lists what is supported.
//
// # The path of a statement
//
//     text ─► SQLSyntax ─► SQLPlanner ─► SQLOptimizer ─► SQLExecutor ─► SQLSession ─► SessionHost ─► the node
//             parse        names, types  indexes, joins  batches of     the transaction
//                                                        rows, keys     and its catalog
//
// A statement that a session of the same lane has run before, even with other literals, skips the first three steps (`PlanCache`).
//
// # Modules
//
// A module imports only modules of lower groups, so those of one group compile side by side (Docs/Decisions/0079 and 0171). Each
// opens with an overview.
//
//     PGWire            PostgreSQL's protocol
//     SQL               the row API, the calls about roles, and the expiry of rows (this module)
//     SQLDefinitions    CREATE, ALTER and GRANT, restores, and background maintenance
//     SQLSystemCatalog  system tables and system functions
//     SQLProcedural     PL/pgSQL
//     SQLDecoding       replication slots and pgoutput
//     SQLSubscriber     follows the publications of other servers
//
//     SQLSession        sessions, transactions, and the dispatch of statements
//
//     SQLOptimizer      chooses indexes, joins and pushdown
//     SQLExecutor       runs plans
//
//     SQLPlanner        makes plans
//     SQLStorage        stored rows, the node's transaction, vectors and temporary files
//
//     SQLCatalog        the definitions of objects
//
//     SQLSyntax         the parser
//     SQLFunctions      functions and operators
//
//     SQLTypes          values, errors and limits
//     SQLBuiltins       the list of PostgreSQL's built-in objects
//
// The creator of an `SQLEngine` passes it the entry points of the top group, which SQLSession knows only by their protocols.
//
// # This module
//
// It does the work that needs the engine but has no SQL text.
//
// - RowAPI/: the row API and change feeds for these tables. `TableService` is its entry point, and
//   `DirectTableService` the one for calls that need no transaction (Direct/). Tuples/ converts between JSON and stored rows.
//   Computed/ has increments, inserts with generated keys and deletions of ranges. Partitions/ finds the leaves of a
//   partitioned table, and merges their rows.
// - Expiry/: finds and deletes expired rows. Like the row API, it writes rows by their stored keys.
// - Access/: `AccessService` serves the calls of the HTTP API about roles and tokens.
//
// # Threads
//
// Each session runs on a fiber, and the code is synchronous. Its only I/O is spilling and reading time zones. `SessionHost` passes
// its requests to the node, and suspends the fiber until the reply. A statement begins on the node's thread and moves to a worker
// thread before it could delay the node's heartbeats, so **new code must count its work or leave the lane** (`WorkCounter`).
// Sessions share only `SQLEngine` and `ZoneDatabase`, whose contents are immutable or locked. No lock may be held across a call that
// can suspend. A trap ends only its session, unless it is in a `CriticalSection`, as under such a lock (Docs/Decisions/0162).
//
// # Storage
//
// Each table and each secondary index is a key-value table of the node. The catalog is one more such table, so schema changes
// are ordinary transactional writes, and backups and the standby carry everything without knowing about SQL
// (Docs/Decisions/0054).
//
// # Invariants
//
// 1. A statement's plan is valid for the catalog at the statement's snapshot. It is made with a cached catalog, whose version
//    is checked before the statement reads or writes a row.
// 2. A transaction that writes to a table holds a shared lock on its descriptor, or on its schema key if the table is detached, so
//    its indexes cannot change before the commit.
// 3. A statement does not see its own writes.
// 4. All errors are `SQLError`s, and no input causes a trap or unbounded recursion (`SQLLimits`, `StackGuard`).
