import FSSQLSyntax
import FSSQLTypes

/// An installed extension, or a configuration or a dictionary of text search. Exactly one of `version`, `mappings` and `dictionary`
/// is set. It is stored as JSON, so renaming a property changes the format. Needs cluster version 2.
package struct AddOnDescriptor: Codable, Sendable {
  package var oid: OID
  /// For an extension, the schema of its members.
  package var schema: OID
  package var name: String
  package var owner: String
  package var comment: String?
  /// The extension of which this is a member.
  package var extensionOID: OID?
  package var version: String?
  /// For each token type in the order of their numbers, the OIDs of its dictionaries.
  package var mappings: [[OID]]?
  package var dictionary: DictionaryDefinition?

  package static let tokenTypeCount = 23

  package init(oid: OID, schema: OID, name: String, owner: String = Role.administratorName) {
    self.oid = oid
    self.schema = schema
    self.name = name
    self.owner = owner
  }

  package var kind: AddOnKind { mappings != nil ? .configuration : dictionary != nil ? .dictionary : .extension }

  /// The distinct OIDs of the add-ons that this one uses, without the built-in ones.
  package var dependencies: [OID] {
    if let provider = dictionary?.template.provider { return [provider.oid] }
    return Set((mappings ?? []).joined()).filter { $0 >= 16_384 }.sorted()
  }

  /// Each kind has names of its own. Those of extensions belong to no schema.
  var objectName: ObjectName { Self.objectName(name, kind, in: schema) }
  package var nameKey: CatalogKey { .name(schema: objectName.namespace, objectName.text) }

  static func objectName(_ name: String, _ kind: AddOnKind, in schema: OID) -> ObjectName {
    ObjectName("\(name) (\(kind.rawValue))", in: kind == .extension ? SchemaDescriptor.system.oid : schema)
  }

  var isConsistent: Bool {
    [version != nil, mappings != nil, dictionary != nil].count { $0 } == 1
      && mappings?.count ?? Self.tokenTypeCount == Self.tokenTypeCount
  }
}

extension DictionaryDefinition.Template {
  package var oid: OID { self == .simple ? 3_727 : self == .snowball ? 13_150 : 15_510 }
  package var provider: BuiltInExtension? { self == .unaccent ? .unaccent : nil }
}

extension SQLType {
  /// The kind of add-on that a value of this type names.
  package var addOnKind: AddOnKind? { self == .regconfig ? .configuration : self == .regdictionary ? .dictionary : nil }
}
