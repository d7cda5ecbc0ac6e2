import FSSQLTypes

/// The definition of a database. Copying it retains one reference.
package struct DatabaseDescriptor: Codable, Hashable, Sendable {
  private struct Fields: Codable, Equatable {
    var oid: OID
    var name: String
    var token: String?
    var customLocale: TextLocale?
  }

  private var fields: CopyOnWrite<Fields>

  package var oid: OID {
    get { fields.value.oid }
    set { fields.value.oid = newValue }
  }
  package var name: String {
    get { fields.value.name }
    set { fields.value.name = newValue }
  }
  /// Part of the names of the database's stored tables. Nil for the default database, whose catalog records it.
  package var token: String? {
    get { fields.value.token }
    set { fields.value.token = newValue }
  }
  /// Nil for the default locale.
  package var customLocale: TextLocale? {
    get { fields.value.customLocale }
    set { fields.value.customLocale = newValue }
  }

  package init(oid: OID, name: String, token: String? = nil, customLocale: TextLocale? = nil) {
    fields = CopyOnWrite(Fields(oid: oid, name: name, token: token, customLocale: customLocale))
  }

  package init(from decoder: any Decoder) throws { fields = CopyOnWrite(try Fields(from: decoder)) }
  package func encode(to encoder: any Encoder) throws { try fields.value.encode(to: encoder) }

  package static func == (a: DatabaseDescriptor, b: DatabaseDescriptor) -> Bool {
    a.fields.sharesStorage(with: b.fields) || a.fields.value == b.fields.value
  }

  package func hash(into hasher: inout Hasher) { hasher.combine(oid) }

  /// The default database, which always exists. Its catalog also lists the other databases.
  package static let standard = DatabaseDescriptor(oid: 5, name: "filestore")

  package var locale: TextLocale { customLocale ?? TextLocale() }
  package var sortsWithICU: Bool { fields.value.customLocale?.order != nil }
  package var catalogName: String { StorageName.prefix + (token.map { $0 + "." } ?? "") + "catalog" }
  package var colocationGroup: String { StorageName.prefix + (token ?? name) }
}
