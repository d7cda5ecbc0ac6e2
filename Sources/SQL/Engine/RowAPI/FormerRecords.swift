import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Finds the idempotency record of a write whose first attempt has preceded the exchange of an online rewrite (Docs/Decisions/0337).
struct FormerRecords {
  private let transaction: SQLTransaction
  private var node: NodeClient { transaction.node }

  init(_ transaction: SQLTransaction) { self.transaction = transaction }

  /// Returns the result of a write that must not be executed, or nil if no former storage has a record of its key. `first` is its first
  /// operation, which concerns `table`.
  func result(of write: IdempotentWrite, startingWith first: WriteItem, in table: RowTable) throws -> CommandResult? {
    let descriptor = table.descriptor
    let root = descriptor.partitionOf == nil ? descriptor : transaction.stored.ancestors(of: descriptor).last
    guard let candidates = root?.formerStorage, !candidates.isEmpty else { return nil }
    let values = try key(of: first, in: table)
    for former in candidates where node.bestKnownTime < former.expiry {
      if let values, !former.mayHaveHad(key: values, of: table.keyTypes) { continue }
      guard let layout = try layout(of: former) else { continue }
      // A key that the former storage could not encode has no record there.
      let anchor: [UInt8]? =
        if let values { try? layout.key(values) } else {
          try? RowTable.anchor(for: write.key, keyTypes: former.keyTypes, in: layout)
        }
      guard let anchor else { continue }
      let earlier = IdempotentWrite(key: write.key, anchor: anchor, fingerprint: write.fingerprint)
      if let found = try node.earlierResult(of: earlier) { return found }
    }
    return nil
  }

  /// Returns nil if the sweeper has removed the storage, because this node's clock is behind.
  private func layout(of former: FormerStorage) throws -> TableLayout? {
    let table = former.table
    if node.directory.table(named: table.storage) == nil { try node.perform(.refreshDirectory) }
    return node.directory.table(named: table.storage).map { TableLayout(table, index: table.primaryKey, in: $0) }
  }

  /// Returns nil for an operation that names no row.
  private func key(of item: WriteItem, in table: RowTable) throws -> [Datum]? {
    switch item.form {
    case .path(let path, _), .increment(.path(let path), _, _): try table.key(path: path)
    case .json(let json, _): try table.key(json: json)
    case .increment(.json(let json), _, _): try table.key(json: json[...])
    case .typed(let change): try table.key(encoded: change.key, for: table.encoding(of: change.table))
    case .insert, .range: nil
    }
  }
}
