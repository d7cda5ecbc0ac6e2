import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Lowers the fences that are higher than their descriptors require, so that the node serves those tables again (Docs/Decisions/0173).
///
/// It lists a table's markers and takes a timestamp, and only then reads the descriptor under a lock. A transaction that has raised or marked the
/// fence before that has therefore ended, or can no longer commit. A later transaction is not disturbed: the shards compare the
/// timestamp, and a schema change creates a marker of its own.
final class FenceSweeper {
  private let editor: SchemaEditor
  private var node: NodeClient { editor.node }
  /// The names of the stored tables to examine. They are sorted before use.
  private var candidates: Set<Name> = []

  init(_ editor: SchemaEditor) { self.editor = editor }

  var hasWork: Bool { !candidates.isEmpty }

  func add(_ storage: Set<Name>) { candidates.formUnion(storage) }

  /// Adds the markers that a failed node has left. A fence without a marker is reported by the first call that meets it.
  func survey() throws {
    let markers = node.directory.allFenceMarkers
    guard !markers.isEmpty else { return }
    try editor.session.inOwnTransaction(on: .standard) {
      let catalog = editor.transaction.catalog
      for marker in markers
      where marker.level > catalog.stored.table(storedIn: marker.storage)?.requiredFence(catalog.context) ?? .open {
        candidates.insert(Name(marker.storage))
      }
    }
  }

  /// A table that is locked or unavailable remains a candidate.
  func sweep() {
    for storage in candidates.sorted() where (try? lower(storage.text)) == true { candidates.remove(storage) }
  }

  /// Returns false if it has to be tried again.
  private func lower(_ storage: String) throws -> Bool {
    let markers = node.directory.fenceMarkers.markers(of: storage)
    try node.perform(.refreshDirectory)
    let stored = node.directory.table(named: storage)
    guard let (required, since) = try stored == nil ? (.open, .zero) : requirement(of: storage) else { return false }
    let excess = markers.filter { $0.level > required }
    guard try !isPinned(anyOf: excess) else { return false }
    if let stored, required < .all { try node.perform(.lowerFence(stored.id, to: required, unlessRaisedSince: since)) }
    if required != .open, !excess.isEmpty { try node.markFence(required, on: storage) }
    for marker in excess { try node.perform(.dropTable(marker.name)) }
    return node.directory.fence(of: storage) <= required
  }

  /// A backup or a standby may be copying a snapshot whose descriptor still requires the markers.
  private func isPinned(anyOf markers: [FenceMarker]) throws -> Bool {
    guard !markers.isEmpty else { return false }
    let retention = try node.readRetention()
    return markers.compactMap { node.directory.table(named: $0.name) }.contains {
      !retention.pins(including: $0.id).isEmpty
    }
  }

  /// Returns the level that the descriptor requires, and a timestamp from before it was locked. Returns nil if the storage has no
  /// descriptor yet, because the transaction that registers it may have raised the fence. Throws 55P03.
  private func requirement(of storage: String) throws -> (level: FenceLevel, since: Timestamp)? {
    try editor.session.inOwnTransaction(on: .standard) {
      guard case .snapshot(let since) = try editor.transaction.storage.execute([.takeSnapshot])[0],
        let oid = editor.transaction.stored.table(storedIn: storage)?.oid
      else { return nil }
      try editor.lock([.object(oid)], SessionLock(.share, waits: false))
      let catalog = editor.transaction.catalog
      guard let table = catalog.table(oid), table.storage === storage else { return nil }
      return (table.requiredFence(catalog.context), since)
    }
  }
}
