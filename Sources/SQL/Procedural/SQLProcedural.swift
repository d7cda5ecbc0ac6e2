// SQLProcedural: PL/pgSQL, as chapter 43 of PostgreSQL 15's manual describes it (Docs/Decisions/0126).
//
//     body ─► TokenStream ─► BodyParser ─► ProceduralBody ─► Activation ─► result
//             libpg_query's   names become  statements and    one call, with its
//             scanner         slots         variables         `VariableFrame`
//
// - Parser/: turns the text of a body into statements. It resolves labels, targets and declared types. The SQL in a statement
//   is only parsed, because its tables and the fields of its records need not exist yet.
// - Expressions/: `EmbeddedSQL` is one such piece of SQL, which is bound when it is first reached. Its variables become
//   parameters. An expression without a subquery becomes a tree of `ScalarNode`s, which read the variables in place and need no
//   plan. Everything else runs as a nested statement of the session.
// - Interpreter/: `Activation` walks the statements.
// - `BodyChecker` walks them too, but only binds their SQL.
//
// # Invariants
//
// 1. A variable's value has the representation of its type. A record's fields can differ between two executions of the same
//    statement, so bound SQL checks their types before it reads them, and is bound again if they have changed.
// 2. A body belongs to one session. Recursive calls share it, so it holds no state of a call.
// 3. Every iteration of a loop counts as work and can be interrupted, and every recursion checks the stack.
// 4. The values of all variables count against the session's memory.
