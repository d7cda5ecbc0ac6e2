// Inspect works on the data directory of a node that is not running. It is the only part of `fscluster` that knows the formats of
// Node, Store and Journal (Docs/Decisions/0004).
//
// `StoppedData` opens one lane for reading, and decrypts its pages and log blocks. Three readers use it: `InspectReport` describes
// the superblocks, shards and log (`fscluster inspect`), `Verification` checks them (`verify`), and `Dumping.swift` prints the rows
// (`dump`). `NewDataDirectory` writes the files that a node needs for its first start.
//
// **Invariants.** `StoppedData` holds the directory's lock, so no node changes the files while they are read. The readers modify
// nothing, and report damage instead of stopping at it.
