import FSSQLCatalog
import FSSQLSyntax
import FSTables

extension LockMode {
  /// The mode of a change.
  package init(_ strength: RowLock.Strength) {
    switch strength {
    case .keyShare: self = .keyShare
    case .share: self = .share
    case .noKeyUpdate: self = .noKeyUpdate
    case .update: self = .update
    }
  }

  /// The mode of a locking clause. `update` is left to the transactions that remove a key
  /// (`RemovalWaiter`), and FOR UPDATE takes `exclusive`, which conflicts with the same four row locks.
  package init(clause strength: RowLock.Strength) {
    self = strength == .update ? .exclusive : LockMode(strength)
  }
}

extension TableDescriptor {
  /// The ascending positions of the columns that KEY SHARE protects: those of the unique indexes that a foreign key could use.
  package var keyColumnPositions: [Int] {
    let usable = allIndexes.filter { $0.isUnique && $0.predicate == nil && $0.columns.allSatisfy { $0.id != 0 } }
    let ids = Set(usable.flatMap { $0.columns.map { $0.id } })
    return columns.indices.filter { ids.contains(columns[$0].id) }
  }
}
