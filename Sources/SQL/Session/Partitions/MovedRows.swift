import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The marks that distinguish a row which has moved to another partition from a deleted one (Docs/Decisions/0138).
///
/// A statement at read committed skips a row that is gone when it gets the lock. A moved row still exists, though, where the
/// statement's snapshot cannot see it, so skipping it would lose an update. The moving transaction therefore writes a mark for the
/// row's old key into the catalog's table.
///
/// Invariant: a mark exists while any snapshot in use is older than its version.
package struct MovedRows {
  private let table: CatalogTable

  private static let marksPerRemoval = 256

  package init(in table: CatalogTable) { self.table = table }

  private func marks(of rowKeys: [[UInt8]]) -> [[UInt8]] {
    rowKeys.map { table.key(.movedRow(hash: Hex.encode(KeyCodec.hash($0)))) }
  }

  /// The transaction must have locked the rows, so no other writer competes for their marks.
  func add(_ rowKeys: [[UInt8]], in storage: StorageTransaction) throws {
    let keys = marks(of: rowKeys)
    let row = KeyValueTable.row([])
    _ = try storage.lock(keys, SessionLock(.noKeyUpdate, ignoresSnapshot: true))
    try storage.write(keys.map { ($0, row) })
  }

  /// Throws 40001 if one of these rows has moved since the statement's snapshot.
  func requireNone(of rowKeys: [[UInt8]], in storage: StorageTransaction) throws {
    #if PLANTED_BUGS
      if PlantedBug.movedRowSkipped.isPlanted { return }
    #endif
    guard let snapshot = storage.statementSnapshot ?? storage.snapshot else { return }
    let states = try storage.inspect(marks(of: rowKeys), .latest)
    guard states.contains(where: { snapshot < $0.version ?? .zero }) else { return }
    throw SQLError(
      .serializationFailure, "could not serialize access due to concurrent update",
      detail: "Another transaction has moved the row to another partition.", hint: "Run the transaction again.")
  }

  /// Removes the marks that are older than `horizon`, and returns a current timestamp. A page in which a writer has locked a mark is
  /// left to the next call. The marks of the `KeyChangeLog` are in the same range.
  package func remove(before horizon: Timestamp, _ node: NodeClient) throws -> Timestamp {
    var rest: KeyRange? = table.movedRows
    var now = Timestamp.zero
    while let range = rest {
      do {
        try node.autonomously { (storage: StorageTransaction) in
          let page = try storage.execute([.scan(range, limit: Self.marksPerRemoval, .never)])[0].page
          rest = page.rest
          now = storage.beginTimestamp ?? .zero
          func expired(_ keys: [[UInt8]]) throws -> [[UInt8]] {
            try zip(keys, storage.inspect(keys, .latest)).filter { $0.1.version ?? horizon < horizon }.map { $0.0 }
          }
          let keys = try expired(page.rows.map { $0.key })
          guard !keys.isEmpty else { return }
          _ = try storage.lock(keys, SessionLock(.update, waits: false))
          // A mark may have been written again before the lock.
          try storage.write(expired(keys).map { ($0, nil) })
        }
      } catch let error as SQLError where error.state == .lockNotAvailable { continue }
    }
    return now
  }
}
