// SQLTypes: the values of SQL, their formats, and the errors and limits that all modules of SQL share.
//
// # Values and types
//
// A `Datum` is a value without its type, and an `SQLType` says what it means. Many types share one representation: `.int` holds
// an integer, a date as days, or a timestamp as microseconds. Comparing and hashing need only the `Datum`. Printing and
// converting need the type too, and often a `TypeContext`, which supplies the session's time zone and date style.
//
//     text form   ◄─ TextFormat ───►┐         ┌─► KeyCodec ─► bytes that sort as the values do
//                                   ├─ Datum ─┤
//     binary form ◄─ BinaryFormat ─►┘         └─► Cast ─► a Datum of another type
//
// - Values/: `Datum`, `SQLType`, casts, type modifiers such as the length of a `varchar`, and the values of typed columns.
// - Formats/: the text and binary forms, and keys.
// - Numeric/: decimals of arbitrary precision, with PostgreSQL's rules for the scale of a result.
// - DateTime/: the calendar, time zones, and the input and output of dates, times and intervals.
// - JSON/: `JSONDocument` keeps the text of a `json` value, and `JSONB` is the binary form of a `jsonb` value.
// - JSONPath/: the tree, the parser and the normalized text of `jsonpath`.
// - Transactions/: `tid`, `xid`, `xid8`, `cid` and the snapshot types.
// - Scalars/: network addresses, bit strings, `timetz`, `money`, `pg_lsn` and `hstore`.
// - Text/: UTF-8, collations and quoting.
// - TextSearch/, Extensions/: `tsvector` and `tsquery`, the list of built-in extensions, and the types of `ltree` and `intarray`.
// - Embeddings/: `vector`, `halfvec` and `sparsevec`.
// - Geometry/: `point`, `polygon` and `cube`.
// - Limits/: the accounting of memory, and the guard against deep recursion.
// - Ranges/: ranges and multiranges.
// - Encodings/: conversions between UTF-8 and the encodings of clients.
// - Hashing/: hashes of text, and those by which PostgreSQL places rows in hash partitions.
// - Traps/: marks the code in which a trap must end the process.
//
// # Inlining
//
// Other modules test and unwrap a `Datum` and compare an `SQLType` for every value, so the most frequent accessors are
// `@inlinable`. Changing one of them recompiles all of SQL. A generic function that is not `@inlinable` runs unspecialized when
// another module calls it.
//
// # Invariants
//
// 1. Text is valid UTF-8 without NUL.
// 2. A `Datum` has the representation of its type. The binder guarantees this, and the accessors trap otherwise.
// 3. Values that compare as equal have equal hashes and equal keys, even if they print differently, as 1.0 and 1.00 do.
