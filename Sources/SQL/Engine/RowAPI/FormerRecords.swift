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
  /// operation, and `step` is that operation after `WriteStep.anchor`.
  func result(of write: IdempotentWrite, startingWith first: WriteItem, as step: WriteStep) throws -> CommandResult? {
    let table = step.table
    let candidates = formerStorage(from: step.anchorPartition?.descriptor ?? table.descriptor)
    guard !candidates.isEmpty else { return nil }
    let values = try key(of: first, in: table)
    for former in FormerStorage.unexpired(among: candidates, at: node.bestKnownTime) {
      if let values, !former.mayHaveHad(key: values, of: table.keyTypes) { continue }
      guard let layout = try layout(of: former) else { continue }
      // A key that the former storage could not encode has no record there.
      let anchor: [UInt8]? =
        if let values { try? layout.key(values) } else {
          try? RowTable.anchor(for: write.key, keyTypes: former.keyTypes, in: layout)
        }
      guard let anchor else { continue }
      if let found = try InheritedRecords(transaction).result(for: write.key, row: anchor, of: former.table) {
        return found
      }
      let earlier = IdempotentWrite(key: write.key, anchor: anchor, fingerprint: write.fingerprint)
      if let found = try node.earlierResult(of: earlier) { return found }
    }
    return nil
  }

  /// Returns what a table and its ancestors list. Any of them may have been attached since an exchange.
  private func formerStorage(from table: TableDescriptor) -> [FormerStorage] {
    guard table.partitionOf != nil else { return table.formerStorage }
    var found = table.formerStorage
    for ancestor in transaction.stored.ancestors(of: table) { found += ancestor.formerStorage }
    return found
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
