import FSSQLTypes
import FSSchema

/// The row `CatalogKey.version`: `UNIQUE#NUMBER`, or only `UNIQUE` if it was written at cluster version 1.
package struct CatalogVersion {
  package let text: String

  package init(row: [UInt8]?) { text = row.map { String(utf8: KeyValueTable.value(in: $0)) } ?? "" }

  /// `unique` is a text that no other version of the catalog has, and contains no `#`.
  package init(unique: String, number: Int) { text = "\(unique)#\(number)" }

  /// The position in the log. Nil if the version has none.
  package var number: Int? {
    let parts = text.utf8.split(separator: UInt8(ascii: "#"))
    guard parts.count == 2, let number = Int(String(utf8: parts[1])), (0..<Int.max).contains(number) else { return nil }
    return number
  }
}

/// An entry of a catalog's log, which lists the rows that each of the latest versions has changed (Docs/Decisions/0106).
///
/// The log is a ring, so no entry ever has to be deleted. An entry names both of its versions. A reader therefore notices one that
/// was overwritten or never written, or that belongs to another history, as after a failback.
package struct CatalogLogEntry: Codable {
  /// The texts of the two versions.
  package let from: String
  package let to: String
  private var objects: [OID] = []
  private var statistics: [OID] = []

  /// The number of entries in the ring. It is part of the stored format.
  package static let ringSize = 1_000
  private static let keysMax = 1_000

  /// Returns nil if there are too many keys. Readers then read the whole catalog.
  package init?(from: CatalogVersion, to: CatalogVersion, keys: [CatalogKey]) {
    guard keys.count <= Self.keysMax else { return nil }
    self.from = from.text
    self.to = to.text
    for case .object(let oid) in keys { objects.append(oid) }
    for case .statistics(let oid) in keys { statistics.append(oid) }
  }

  package var keys: [CatalogKey] { objects.map(CatalogKey.object) + statistics.map(CatalogKey.statistics) }

  /// Returns the key of the entry that leads to the version with this number.
  package static func key(ofVersion number: Int) -> CatalogKey { .log(slot: number % ringSize) }
}

extension [CatalogKey] {
  /// The keys of objects and statistics, each once, in the order of their first occurrence.
  package var distinctEntries: [CatalogKey] {
    var seen: Set<CatalogKey> = []
    return filter { key in
      switch key {
      case .object, .statistics: seen.insert(key).inserted
      default: false
      }
    }
  }
}
