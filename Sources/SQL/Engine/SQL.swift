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
// Each module may import only those below it (Docs/Decisions/0079), and opens with an overview.
//
//     SQLSubscriber                         follows the publications of other servers
//     SQL                                   the entry points
//     SQLDefinitions    SQLSystemCatalog    CREATE, ALTER and GRANT; system tables and system functions
//     SQLProcedural     SQLDecoding         PL/pgSQL; replication slots and pgoutput
//     SQLSession                            sessions, transactions and statements' contexts
//     SQLExecutor                           runs plans
//     SQLStorage                            stored rows, the node's transaction, vectors and temporary files
//     SQLOptimizer                          chooses indexes, joins and pushdown
//     SQLPlanner                            makes plans
//     SQLFunctions      SQLCatalog          functions and operators; the definitions of objects
//     SQLBuiltins       SQLSyntax           the list of PostgreSQL's built-in objects; the parser
//     SQLTypes                              values, errors and limits
//
// # This module
//
// It has the objects that the server and the simulator create, and decides which component runs a statement.
//
// - Session/: `Session` has a method for each message of PostgreSQL's protocol. It keeps the portals, and gives each
//   statement a context. `StatementDispatcher` starts a statement, plans it again if the catalog has changed, and retries it
//   after a conflict if it is the whole transaction. `TransactionBlocks` runs BEGIN, COMMIT and the savepoints.
// - Copy/: the formats of COPY.
// - Replication/: the commands of a replication connection, and the stream to a slot's consumer.
// - Explain/: plans as text.
// - RowAPI/: the row API and change feeds for these tables. `TableService` is its entry point, and
//   `DirectTableService` the one for gets and puts that need no transaction.
// - Access/: `AccessService` serves the calls of the HTTP API about roles and tokens.
// - Maintenance/: removes unused storage, and refreshes statistics.
// - Restore/: `RestoreService` serves the calls with which `fscluster restore` restores single objects.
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
