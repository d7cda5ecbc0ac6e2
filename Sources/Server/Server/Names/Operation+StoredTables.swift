import FSAPI
import FSEncoding
import FSSchema
import FSTables

// Only SQL keeps its stored tables consistent with each other, so clients of the row API may read them, but not change them.

extension Operation {
  /// Whether the operation creates, writes, alters or drops a table whose name is reserved for SQL's storage.
  var changesStoredTable: Bool {
    switch self {
    case .put(let path, _, _), .patch(let path, _, _), .delete(let path, _): Self.isStored(path.table)
    case .write(let write): write.changes.contains { Self.isStored($0.table.name) }
    case .compute(let write): write.steps.contains { Self.isStored($0.table) }
    case .batch(let body): body.withBytes(Self.namesStoredTable)
    case .idempotent(_, let write): write.changesStoredTable
    case .transaction(let call): call.statement?.changesStoredTable ?? false
    case .dropTable(let name), .alterTable(let name, _): Self.isStored(name)
    case .createTable: createdTable.map(Self.isStored) ?? false
    default: false
    }
  }

  /// Whether the operation would create typed storage in a colocation group of a database.
  var joinsReservedGroup: Bool {
    guard case .createTable(let body) = self, let colocation = try? TableDescription.parse(body).colocation else {
      return false
    }
    return Sharding.isReserved(group: colocation.group)
  }

  @inline(__always) private static func isStored(_ name: String) -> Bool {
    name.utf8.first == UInt8(ascii: "s") && name.utf8.starts(with: KeyValueTable.namePrefix.utf8)
  }

  /// Parses a batch only if it has the prefix, or an escape that could hide a letter of it. The node rejects a malformed batch.
  private static func namesStoredTable(inBatch json: UnsafeRawBufferPointer) -> Bool {
    guard json.contains(text: "\"sql.", rareByteAt: 2) || json.contains(text: "\\u00") else { return false }
    return (try? BatchReader.operations(in: json))?.contains { isStored($0.table) } ?? false
  }
}

extension Problem {
  static let storedTableIsReadOnly = Problem(
    .forbidden,
    "Names that start with `sql.` are reserved for the storage of SQL, which is read-only. Use the table's name in SQL."
  )
}
