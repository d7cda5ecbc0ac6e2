/// What a schema says about PostgreSQL's storage of a table, a column or an index. Hints affect only publications. They are stored in
/// the catalog, so that tools find them again.
package struct StorageHints: Codable, Sendable {
  /// The hints that are not storage parameters. The values are those of PostgreSQL's catalog.
  package enum Property: String, Sendable {
    case persistence = ":persistence"
    case replicaIdentity = ":replica"
    case clustered = ":clustered"
    case statistics = ":statistics"
    case storage = ":storage"
    case compression = ":compression"
  }

  private struct Item: Codable {
    let name: String
    let value: String
  }

  private var items: [Item] = []

  package subscript(property: Property) -> String? { items.first { $0.name == property.rawValue }?.value }

  /// Returns the value of a numeric parameter, if it is set.
  package func number(_ name: String) -> Double? { items.first { $0.name == name }.flatMap { Double($0.value) } }

  /// The storage parameters, in the order in which they were set.
  package var parameters: [(name: String, value: String)] {
    items.filter { Property(rawValue: $0.name) == nil }.map { ($0.name, $0.value) }
  }

  /// A nil value removes the hint, and no hints are nil.
  package static func set(_ name: String, to value: String?, in hints: inout StorageHints?) {
    var changed = hints ?? StorageHints()
    changed.items.removeAll { $0.name == name }
    if let value { changed.items.append(Item(name: name, value: value)) }
    hints = changed.items.isEmpty ? nil : changed
  }

  package static func set(_ property: Property, to value: String?, in hints: inout StorageHints?) {
    set(property.rawValue, to: value, in: &hints)
  }
}

extension Syntax {
  package struct StorageParameter: Sendable {
    /// It includes the prefix `toast.`, if that was written.
    package var name: String
    /// Nil for RESET.
    package var value: String?
  }

  /// A part of ALTER TABLE, ALTER INDEX or ALTER SEQUENCE that changes `StorageHints`.
  package enum HintChange: Sendable {
    case parameters([StorageParameter])
    case setLogged(Bool)
    case cluster(index: String?)
    /// The letter of `pg_class.relreplident`.
    case replicaIdentity(String, index: String?)
    case columnParameters(String, [StorageParameter])
    case columnProperty(String, StorageHints.Property, String)
  }
}
