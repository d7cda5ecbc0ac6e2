// SQL: PostgreSQL 15's dialect on top of a node's transactions. Docs/SQL.md lists what is supported.
//
// # The path of a statement
//
//     text ─► Syntax/ ─► Binder/ ─► Planner/ ─► Executor/ ─► Storage/ ─► SessionHost ─► the node
//             parse      names      indexes     batches      keys, rows
//                        and types  and joins   of vectors   and locks
//
// - Types/: values, their text and binary forms, and casts.
// - DateTime/: the calendar, time zones, and the input and output of dates, times and intervals.
// - Templates/: the templates of `to_char`, `to_date`, `to_timestamp` and `to_number`.
// - Functions/: the table of functions, operators and aggregates.
// - Builtins/: the names that PostgreSQL has built in, and which of them FileStore implements.
// - Catalog/: the definitions of objects, name resolution and sequences.
// - SystemCatalog/: the tables of `pg_catalog` and `information_schema`.
// - Schema/: CREATE, ALTER, DROP and TRUNCATE.
// - Access/: roles, privileges, passwords and tokens.
// - Audit/: the audit log.
// - Constraints/: NOT NULL, CHECK and foreign keys.
// - Statistics/: ANALYZE, and what the planner learns from it.
// - Pushdown/: the filters and partial aggregates that shards compute.
// - ResultCache/: the results of recent queries, and their validation.
// - Spill/: temporary files for rows that do not fit in memory.
// - RowAPI/: the row API and change feeds for these tables. `TableService` is its entry point.
// - Monitoring/: statement statistics, slow statements and sessions, and the system tables that gather them from all nodes.
// - Copy/: the formats of COPY.
// - Session/: transaction blocks, prepared statements, portals and settings. `Session` is the entry point.
//
// # Threads
//
// Each session runs on a thread of its own, and the code is synchronous. Its only I/O is spilling and reading time zones.
// `SessionHost` passes its requests to the node's thread and blocks until the reply. No statement can therefore delay the
// node's heartbeats. Sessions share only `SQLEngine` and `ZoneDatabase`, whose contents are immutable or locked.
//
// # Storage
//
// Each table and each secondary index is a key-value table of the node. The catalog is one more such table, so schema changes
// are ordinary transactional writes, and backups and the standby carry everything without knowing about SQL
// (Docs/Decisions/0054).
//
// # Invariants
//
// 1. A statement's plan is valid for the catalog at the statement's snapshot. It is made with a cached catalog, and the first
//    request to the node checks that catalog's version.
// 2. A transaction that writes to a table holds a shared lock on its descriptor, so its indexes cannot change before the commit.
// 3. A statement does not see its own writes.
// 4. All errors are `SQLError`s, and no input causes a trap or unbounded recursion (`SQLLimits`, `StackGuard`).
