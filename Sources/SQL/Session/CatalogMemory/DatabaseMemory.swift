import FSSQLCatalog
import FSSQLTypes

/// Decodes the rows of one database's catalog on a node, and counts their memory.
///
/// All lanes and versions share a large row. Each lane has its own copy of a small one, because the lanes would otherwise contend for
/// its reference count.
final class DatabaseMemory: Sendable {
  private struct SharedRow {
    weak var row: CatalogRow?
  }

  private struct State {
    /// By the SHA-256 hash of the stored row. Iterated only where the order does not matter.
    var largeRows: [[UInt8]: SharedRow] = [:]
    /// The count at which the entries of released rows are removed.
    var largeRowsMax = 64
    var firstDefinitionBytes: Int?
    var largestVersionBytes = 0
  }

  /// Its name may be out of date.
  let database: DatabaseDescriptor
  let meter: CatalogMeter
  private let state = SessionMutex(State())

  init(_ database: DatabaseDescriptor, within node: CatalogMeter) {
    self.database = database
    meter = CatalogMeter(parent: node)
  }

  /// The size of the definitions when the node first loaded them, in bytes.
  var firstDefinitionBytes: Int { state.withLock { $0.firstDefinitionBytes ?? 0 } }
  var largestVersionBytes: Int { state.withLock { $0.largestVersionBytes } }

  func noteLoaded(_ catalog: StoredCatalog) {
    let size = catalog.size
    state.withLock { state in
      if state.firstDefinitionBytes == nil { state.firstDefinitionBytes = size.definitions }
      state.largestVersionBytes = max(state.largestVersionBytes, size.total)
    }
  }

  /// Throws XX001.
  func decode(_ row: [UInt8], at key: CatalogKey, source: CatalogEntry? = nil) throws -> CatalogRow {
    guard row.count >= CatalogRow.largeBytes else { return try CatalogRow(row, at: key, source: source, meter: meter) }
    let digest = Digest.sha256(row)
    if let shared = state.withLock({ $0.largeRows[digest]?.row }), shared.key == key { return shared }
    let decoded = try CatalogRow(row, at: key, meter: meter)
    return state.withLock { state in
      // Another lane may have decoded it meanwhile.
      if let shared = state.largeRows[digest]?.row { return shared }
      if state.largeRows.count >= state.largeRowsMax {
        state.largeRows = state.largeRows.filter { $0.value.row != nil }
        state.largeRowsMax = 2 * state.largeRows.count + 64
      }
      state.largeRows[digest] = SharedRow(row: decoded)
      return decoded
    }
  }
}
