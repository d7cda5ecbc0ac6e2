import FSAPI
import FSPrimitives

// Snapshots that transactions share (Docs/Decisions/0125).

extension StorageTransaction {
  /// Returns the statement's snapshot, which the transaction protects until it ends, and the transaction's begin.
  package func exportSnapshot() throws -> (snapshot: Timestamp, exporter: Timestamp) {
    try execute([])
    let reads = try suspend()
    defer { resume(reads) }
    // A local snapshot is valid for only some tables.
    if hasLocalSnapshot { beginStatement() }
    try takeSnapshot()
    guard let snapshot, let beginTimestamp else { preconditionFailure("the transaction has begun") }
    state.hasExportedSnapshot = true
    return (snapshot, beginTimestamp)
  }

  /// Makes a transaction that has not read rows yet use another one's snapshot. Returns false unless that one is known to be active.
  package func importSnapshot(_ timestamp: Timestamp, exporter: Timestamp) throws -> Bool {
    do { try execute([.importSnapshot(timestamp, exporter: exporter)]) } catch is StaleCatalog { return false }
    fixedSnapshot = timestamp
    state.snapshot = timestamp
    return true
  }
}
