// SQLExecutor: runs a plan, and reads and writes the rows of tables.
//
// # Operators
//
// `Execution` opens one `Operator` for each node of the plan, and pulls rows from the root, which pulls from its inputs. Rows
// travel in a `Batch`, which has one vector for each column, and `Evaluator` computes an expression for a whole vector at a time.
// A consumer says how many rows it wants, so that a LIMIT keeps later rows from being read or locked.
//
//     Execution ◄─ project ◄─ join ◄─┬─ TableScanner ◄─┐
//                                    └─ TableScanner ◄─┴─ StorageTransaction ◄─ the node
//
// A sort, a join or an aggregation reserves the memory for the rows that it keeps. Beyond `spillBytes`, it moves them to
// encrypted temporary files.
//
// # Writes
//
// A modification runs to its end before it returns a row. `TableWriter` computes each row's key and index entries, locks them,
// checks uniqueness, and collects the writes in a `WriteSet`. `StorageTransaction` then passes them to the node's write buffer:
// by a direct call on the lane, and otherwise with the next request that needs a reply.
//
// # The environment
//
// The executor reaches its statement only through `ExecutionEnvironment`, and the node only through `StorageSession`. It knows
// nothing of roles, settings or cursors. Foreign keys run further statements, so the executor only reports the rows that it has
// changed, and calls `checkForeignKeys` after the last one.
//
// - Operators/: the operators, and the evaluation of expressions.
// - Storage/: the layout of rows and index entries (Docs/Formats-sql.md), writes, and the node's transaction.
// - Pushdown/: scans that run a program on the shards (Docs/Decisions/0057).
// - Spill/: temporary files.
//
// # Invariants
//
// 1. A key is locked before it is written.
// 2. A statement does not see its own writes.
// 3. An operator checks for interruptions before it returns a batch.
