// Import loads a CSV, TSV or NDJSON file into a table. `fscluster import` is its command line.
//
//     file ──► RecordReader ──► RowParser ──► ImportChunk ──► Importer ──► batches for each shard
//                                   │                            │
//                                   └── rejected rows ──► ImportOutputs ◄── acknowledged rows, and the position for --resume
//
// Parsing/ splits the input into records, converts their fields to the types of the columns, and infers a schema for a new table.
// It needs no cluster, so the fuzzers run it directly. `Importer` sends the rows, and lists the invariants of an import.
// `CSVWriter` writes the same dialect for `fscluster export`, and `DateTime(zonedText:)` reads the times in options.
