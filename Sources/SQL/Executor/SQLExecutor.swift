// SQLExecutor: runs a plan. It reads and writes the rows of tables through SQLStorage.
//
// # Compiling and running
//
// A `StatementPlan` is immutable, and is shared between sessions. `PlanCompiler` turns it into a `CompiledPlan`: a tree of
// `Operator`s whose columns, decoders and expressions are all resolved. An `Execution` binds such an instance to a statement, opens
// it, pulls rows from its root, and resets it at the end. The next execution then builds nothing (Docs/Decisions/0093).
//
//     Execution ◄─ ProjectOperator ◄─ HashJoinOperator ◄─┬─ TableScanOperator ◄─┐
//                                                        └─ TableScanOperator ◄─┴─ StorageTransaction ◄─ the node
//
// Rows travel a batch at a time, in one `Vector` for each column. The vectors belong to the compiled plan, and each consumer has
// found those that it reads when it was compiled, so a call of `next` returns only a number of rows. A `CompiledExpression`
// computes a whole vector at a time. A consumer says how many rows it wants, so that a LIMIT keeps later rows from being read or
// locked. Only the result is copied, into a `Batch`, and a client reads the later batches of a long one in place.
//
// A vector holds either `Datum`s or, for large batches of common types, the typed values of the module Vectors. Expressions and
// operators use kernels on typed values, and fall back to `Datum`s with the same results (Docs/Decisions/0098).
//
// A limit also announces its count to the sorts below it (`Operator.expect`, Docs/Decisions/0180).
//
// An operator that keeps rows, such as a sort or a join, copies only the columns that are needed later (`ColumnDemand`), and reserves
// their memory. Beyond `spillBytes`, it moves them to encrypted temporary files (Docs/Decisions/0100).
//
// # Writes
//
// A modification runs to its end before it returns a row. `TableWriter` computes each row's key and index entries, locks them,
// checks uniqueness, and collects the writes in a `WriteSet`. `StorageTransaction` then passes them to the node's write buffer:
// by a direct call on the lane, and otherwise with the next request that needs a reply.
//
// COPY, a large INSERT, an index build and a rewrite take no row locks. `BulkWriter` encodes their vectors into flat buffers, which
// `BulkLoad` sorts and sends to the shards as runs (Docs/Decisions/0103).
//
// # The environment
//
// The executor reaches its statement only through `ExecutionEnvironment`, and the node only through SQLStorage. It knows
// nothing of roles, settings or cursors. Foreign keys run further statements, so the executor only reports the rows that it has
// changed, and calls `finishWrites` after the last one.
//
// - Execution/: the life of a compiled plan. Start with CompiledPlan.swift.
// - Operators/: Operator.swift has the protocol between operators, and each folder a family of them.
// - Expressions/: the compiler of expressions, and a node for each family of operations.
// - Subqueries/: the nodes of subqueries, and the hash tables in which correlated ones find their rows (Docs/Decisions/0101).
// - Vectors/: sets of vectors, and batches of rows.
// - Writes/: checks the constraints of rows, and computes their index entries, one by one or for a load.
// - Triggers/: decides which triggers fire, and queues the AFTER triggers (Docs/Decisions/0127).
// - SystemColumns/: the versions of scanned rows, and the stored form of written ones (Docs/Decisions/0229).
// - Partitions/: prunes and scans partitions, and routes rows to them (Docs/Decisions/0138).
// - Ranking/: scans of approximate indexes, and the cutoff by which a sort ends them (Docs/Decisions/0235).
// - Pushdown/: scans that run a program on the shards (Docs/Decisions/0057).
// - FanOut/: lets the scans of several shards share their round trips, and their shards select the first rows (Docs/Decisions/0206).
// - Spill/: partitions by hash, and stores of rows that move to disk.
//
// # Invariants
//
// 1. A key is locked before it is written.
// 2. A statement does not see its own writes.
// 3. An operator checks for interruptions before it returns a batch.
// 4. A closed operator, and therefore an idle plan, holds no rows, memory reservations or files.
