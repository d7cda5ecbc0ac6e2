// Vectors: typed columns of values, and the kernels that compute on a whole column at once.
//
// SQL's executor and the shards' scan programs both use this module, so it knows neither SQL's types nor the stored formats
// (Docs/Decisions/0098). The design follows Boncz, Zukowski and Nes, "MonetDB/X100: Hyper-Pipelining Query Execution" (2005).
//
// # Columns
//
// Every value is one 64-bit *word*, and has a one-byte *mark*. A column whose marks are all zero does not store them.
//
//     type       word                                          mark
//     boolean    0 or 1                                        0, or 255 for null
//     integer    the integer, date or time                     likewise
//     float      the bits of a double                          likewise
//     decimal    the coefficient, at the column's scale        likewise, or the number of trailing zeros that are not shown
//     bytes      an offset and a length in the column's arena  0, or 255 for null
//
// Copying, filtering and reordering rows is therefore the same loop for all types. A decimal column with the values 1.25 and 1.5
// has the scale 2, the words 125 and 150, and the marks 0 and 1. Comparisons and sums need only the words, and 1.5 is still not
// printed as 1.50.
//
// # Kernels
//
// A kernel reads `ColumnView`s of equal length, and replaces the contents of a `ColumnVector`. It raises no errors. If any row has
// no exact result, as after an overflow, it returns false, and the caller computes that batch in another way.
//
// - Columns/: `ColumnVector` owns values, `ColumnView` reads them, and `Rows` selects some of them.
// - Kernels/: comparison, arithmetic, logic, LIKE and IN.
// - Hashing/: keys in a normal form, and the hash table that numbers them (Docs/Decisions/0100).
// - Aggregates/: counts, exact sums and extremes for each group.
// - Sorting/: a radix sort of the positions of rows.
// - Embeddings/: the stored form of SQL's `vector`, `halfvec` and `sparsevec`, and their distances.
// - Codes/: the short codes of embeddings in an approximate index, and the bounds on distances that follow from them.
//
// # Invariants
//
// 1. The word of a null is 0.
// 2. `ByteSpan.slackBytes` readable bytes follow every string, so that loops can load whole words.
// 3. Bytes in an arena never change while a column refers to them.
