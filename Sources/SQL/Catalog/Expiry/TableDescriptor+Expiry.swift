import FSSQLTypes

// What the catalog says about the expiry of rows (Docs/Decisions/0220).
//
// Invariant: a table that stores rows has an `expiryIndex` for each of its `expiryColumns` at the end of every statement.

extension TableDescriptor {
  /// Returns an index whose first entries are those of the rows with the earliest times in a column.
  package func expiryIndex(on column: UInt16) -> IndexDescriptor? { indexes.first { $0.isInOrder(of: column) } }

  /// Throws 42804 unless the expiry column, if there is one, has the type `timestamptz`.
  package func checkExpiryColumn() throws {
    guard let column = expiryColumn.map(column), column.type.isDomain || column.type != .timestamptz else { return }
    throw SQLError(
      .datatypeMismatch,
      "expiry column \"\(column.name)\" of table \"\(name)\" must have type timestamp with time zone",
      hint: "Choose another column, or RESET (expiry_column) before you change the type.")
  }
}

extension IndexDescriptor {
  /// Whether the index has all rows, in ascending order of a column and with the nulls last.
  package func isInOrder(of column: UInt16) -> Bool {
    let first = columns[0]
    return isValid && method == .btree && predicate == nil && first.id == column && !first.isDescending
      && !first.nullsFirst
  }

  /// Whether the index exists only because rows expire, and so is dropped when they no longer need it.
  package var isOnlyForExpiry: Bool { wasAddedForExpiry && inheritedFrom == nil }
}

extension StoredCatalog {
  /// Returns the ids of the columns by which a table's rows expire: its own, and those that the tables above a partition name.
  package func expiryColumns(of table: TableDescriptor) -> [UInt16] {
    var ids: [UInt16] = []
    for source in [table] + ancestors(of: table) {
      guard let name = source.expiryColumn.map({ source.column($0).name }),
        let id = table.columns.first(where: { $0.name == name })?.id, !ids.contains(id)
      else { continue }
      ids.append(id)
    }
    return ids
  }

  /// The tables whose stored rows expire, each once. None of them is partitioned.
  package var expiringLeaves: [TableDescriptor] {
    var seen: Set<OID> = []
    return tablesWithExpiry.flatMap(leaves(of:)).filter { seen.insert($0.oid).inserted }
  }
}
