import FSSchema

/// An empty stored table that tells all nodes, and all copies of the cluster, of a table's fence (Docs/Decisions/0173).
///
/// Its name is `sql.fence-LEVEL-NONCE`. That leaves no space for the name of the fenced storage, so its only column has that name.
/// Storage can have several markers, of which the highest counts.
package struct FenceMarker: Equatable, Sendable {
  /// The name of the marker's own stored table.
  package let name: String
  /// The name of the typed storage behind the fence.
  package let storage: String
  package let level: FenceLevel

  static let namePrefix = KeyValueTable.namePrefix + "fence-"
  private static let writesPrefix = namePrefix + "writes-"
  private static let allPrefix = namePrefix + "all-"

  /// `nonce` has up to 40 bytes without a period, and is never used again.
  package init(_ level: FenceLevel, on storage: String, nonce: String) {
    precondition(level != .open, "an open fence has no marker")
    name = (level == .writes ? Self.writesPrefix : Self.allPrefix) + nonce
    self.storage = storage
    self.level = level
  }

  /// Returns nil for any other stored table.
  package init?(_ table: TableDescription) {
    guard Self.isName(table.name) else { return nil }
    name = table.name
    storage = table.columns[0].name
    level = name.utf8.starts(with: Self.writesPrefix.utf8) ? .writes : .all
  }

  package static func isName(_ name: String) -> Bool { name.utf8.starts(with: namePrefix.utf8) }

  /// Returns the stored table to create. It joins a colocation group, so that it needs no shard.
  package func description(inGroup group: String) -> TableDescription {
    let column = Column(id: 1, name: storage, type: .int64)
    var description = TableDescription(id: TableID(0), name: name, columns: [column], primaryKey: [column.id])
    description.colocation = Colocation(group: group)
    return description
  }
}

/// The markers in a catalog. A standby's count from their creation, before it has published them.
package struct FenceMarkers: Sendable {
  /// By the fenced storage. Never iterated.
  private var byStorage: [Name: [(id: TableID, marker: FenceMarker)]] = [:]

  var isEmpty: Bool { byStorage.isEmpty }

  package func markers(of storage: String) -> [FenceMarker] { byStorage[Name(storage)]?.map { $0.marker } ?? [] }

  package func level(of storage: String) -> FenceLevel {
    byStorage[Name(storage)]?.reduce(FenceLevel.open) { max($0, $1.marker.level) } ?? .open
  }

  /// Notes that a stored table exists, or no longer does. Any table but a marker is ignored.
  mutating func note(_ table: Table, exists: Bool) {
    guard let marker = FenceMarker(table.description) else { return }
    var entries = byStorage[Name(marker.storage)]?.filter { $0.id != table.id } ?? []
    if exists { entries.append((table.id, marker)) }
    byStorage[Name(marker.storage)] = entries.isEmpty ? nil : entries
  }
}
