import FSSQLTypes

/// Tells change feeds that a table has got its storage at the exchange of an online rewrite (Docs/Decisions/0339).
///
/// The version of the storage's claim is the timestamp of the exchange. Earlier changes of that storage are the copy, which no feed shows.
package struct CopiedStorage: Codable, Sendable {
  /// The name of the stored table.
  package var name: String
  /// The ids of the stored tables from which its rows have come. Named storage is left out.
  package var sources: [OID]
  /// Whether the rows have the same columns, values and keys as before.
  package var keepsRows: Bool
  /// True if feeds of all tables show some rows under this table either only before the exchange or only after it, and otherwise nil.
  package var isRegrouped: Bool?

  /// Whether a feed of all tables shows the same rows under the table as before.
  package var keepsShownRows: Bool { keepsRows && isRegrouped != true }

  package init(name: String, sources: [OID], keepsRows: Bool) {
    self.name = name
    self.sources = sources
    self.keepsRows = keepsRows
  }
}

extension TableDescriptor {
  /// Set while the table has the storage that an online rewrite has given it.
  package var copiedStorage: CopiedStorage? { lastCopy.flatMap { $0.name === storage ? $0 : nil } }

  /// The id of the stored table with the rows. Nil for named storage.
  package var storageID: OID? { StorageName.parse(storage)?.id }

  /// Whether both tables have columns with the same names, types and collations, in any order.
  package func hasSameColumns(as other: TableDescriptor) -> Bool {
    guard columns.count == other.columns.count, let found = try? positions(ofColumnsOf: other) else { return false }
    return found.elementsEqual(other.columns) { position, column in
      columns[position].type == column.type && columns[position].collation == column.collation
    }
  }
}
