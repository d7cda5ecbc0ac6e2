import FSPrimitives
import FSSchema
import FSStore

/// Writes rows of the system tables. They are versioned like any other row. The caller also stages the matching change
/// to the in-memory catalog.
struct SystemRows {
  let area: StagingArea

  private var versions: VersionWriter { VersionWriter(area: area) }

  func stagePut(_ table: Table, _ key: [Value], _ row: [Value], _ version: Timestamp) throws(PrepareFailure) {
    let stateKey = StateKey.rowPrefix(table.id) + table.key(key)
    try stateKey.withBytes { (stateKey) throws(PrepareFailure) in
      let found = try area.find(stateKey)
      let new = versions.beginPut(replacing: found, version)
      table.row(row).withBytes { area.buffers.staging.appendValue($0) }
      try versions.finishPut(new, at: stateKey, version)
    }
  }

  func stageDelete(_ table: Table, _ key: [Value], _ version: Timestamp) throws(PrepareFailure) {
    let stateKey = StateKey.rowPrefix(table.id) + table.key(key)
    try stateKey.withBytes { (stateKey) throws(PrepareFailure) in
      guard let found = try area.find(stateKey) else { preconditionFailure("the catalog must match the tree") }
      try versions.delete(stateKey, found, version)
    }
  }
}
