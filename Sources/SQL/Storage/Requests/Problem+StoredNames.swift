import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSchema

extension Problem {
  /// Whether `StorageNames.translate` may change the problem.
  package var mentionsStorage: Bool {
    table.map(StorageName.isStored) == true || withText(detail) { $0.contains(text: " sql.", rareByteAt: 2) }
  }

  /// Whether the problem has the key of the row or the index entry on which a transaction has met a conflict. The request need not
  /// have named that key, and its user may have no right to read it. The keys of SQL's catalogs are no row data.
  package var hasConflictingKey: Bool {
    (code == .serializationFailure || code == .deadlock) && key != nil && table.map(KeyValueTable.isMetadata) != true
  }

  /// Removes the key of a conflict, also from the detail. It must precede `StorageNames.translate`.
  package mutating func hideConflictingKey() {
    guard hasConflictingKey, let path = key else { return }
    let words = detail.utf8.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false).map {
      String(utf8: $0)
    }
    key = nil
    if let start = words.indices.first(where: { words[$0...].starts(with: ["row", path, "of", "table"]) }) {
      detail = (words[..<start] + ["a", "row"] + words[(start + 2)...]).joined(separator: " ")
    } else {
      // A detail of an unknown form may have the key anywhere.
      detail = "the transaction conflicts with another one; retry it"
    }
  }
}
