// SQLSyntax: turns the text of statements into syntax trees.
//
//     text ─► NestingEstimate ─► Version15Lexis ─► libpg_query ─► ParseTree ─► Parser ─► Syntax.Statement
//
// libpg_query is PostgreSQL's own parser, so the grammar and the syntax errors are PostgreSQL's. It cannot be interrupted and
// its recursion has no guard, so `NestingEstimate` first rejects a text that may be nested too deeply. `Parser` then copies the
// result into Swift values, which have only the constructs that FileStore implements. Any other construct becomes the error
// 0A000, which names it.
//
// The library has the grammar of PostgreSQL 17, and `Version15Lexis` keeps the meaning of every text
// that 15 accepts.
//
// - Library/: the calls of libpg_query, and what precedes and follows them. `LongStrings` keeps long string constants away from it.
// - Parser/: the conversion of each family of nodes. `StatementShape` recognizes, without parsing, texts that differ only in their
//   literals.
// - PlanHints/: finds and parses the comments with hints for plans.
// - Tree/: the syntax tree, and the options that statements share with the catalog, such as `ForeignKeyOptions`.
//
// # Invariants
//
// 1. A tree depends only on its text. Names are not resolved here, so a tree stays valid when the catalog changes.
// 2. A location is an offset into the text, in bytes. Stored views rely on this to identify their names.
// 3. No pointer into libpg_query's memory outlives the call of `Parser`.
