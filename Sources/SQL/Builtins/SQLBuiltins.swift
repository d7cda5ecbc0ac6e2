// SQLBuiltins: the types, functions, operators, casts, parameters and roles of PostgreSQL 15, as text (Docs/Decisions/0075).
//
// Tests/sql/generators/generate_builtins.py writes Generated/ from a real server. `PostgresBuiltins`, in SQLCatalog, decodes the rows.

/// The generated text. Each line describes one object, in fields that are separated by semicolons.
package enum PostgresRows {}
