import FSAPI
import FSEncoding
import FSSQLCatalog

extension Problem {
  /// Whether `StorageNames.translate` may change the problem.
  package var mentionsStorage: Bool {
    table.map(StorageName.isStored) == true || withText(detail) { $0.contains(text: " sql.", rareByteAt: 2) }
  }
}
