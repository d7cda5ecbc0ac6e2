import FSSQLSyntax
import FSSQLTypes

/// An installed extension, a collation, an operator, a cast, a statistics object, or a configuration or a dictionary of text search.
/// Exactly one of `version`, `statistics`, `collation`, `operation`, `mappings` and `dictionary` is set.
///
/// It is stored as JSON, so renaming a property changes the format.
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
  /// Set for an extension that is not built in.
  package var contents: ExtensionContents?
  /// For each token type in the order of their numbers, the OIDs of its dictionaries.
  package var mappings: [[OID]]?
  package var dictionary: DictionaryDefinition?
  /// Set for an operator or a cast.
  package var operation: OperatorDescriptor?
  package var collation: CollationDefinition?
  package var statistics: StatisticsDefinition?

  package static let tokenTypeCount = 23

  package init(oid: OID, schema: OID, name: String, owner: String = Role.administratorName) {
    self.oid = oid
    self.schema = schema
    self.name = name
    self.owner = owner
  }

  package var kind: AddOnKind {
    if let operation { return operation.castContext == nil ? .operator : .cast }
    if statistics != nil { return .statistics }
    return collation != nil
      ? .collation : mappings != nil ? .configuration : dictionary != nil ? .dictionary : .extension
  }

  /// The distinct OIDs of the objects that this one uses, without the built-in ones.
  package var dependencies: [OID] {
    if let contents { return contents.required }
    if version != nil { return BuiltInExtension(oid: oid)?.requirements.map { $0.oid } ?? [] }
    if let operation { return operation.dependencies }
    if let statistics { return [statistics.table] + statistics.usedObjects }
    if let provider = dictionary?.template.provider { return [provider.oid] }
    return Set((mappings ?? []).joined()).filter { $0 >= 16_384 }.sorted()
  }

  /// The name by which the catalog finds the object. For an operator or a cast, it includes the types.
  package var uniqueName: String { operation.map { Self.uniqueName(name, $0.typeOIDs) } ?? name }

  static func uniqueName(_ symbol: String, _ types: [OID]) -> String { "\(symbol)\(types)" }

  /// Each kind has names of its own. Those of extensions belong to no schema.
  var objectName: ObjectName { Self.objectName(uniqueName, kind, in: schema) }
  package var nameKey: CatalogKey { .name(schema: objectName.namespace, objectName.text) }

  static func objectName(_ name: String, _ kind: AddOnKind, in schema: OID) -> ObjectName {
    ObjectName("\(name) (\(kind.rawValue))", in: kind == .extension ? SchemaDescriptor.system.oid : schema)
  }

  var isConsistent: Bool {
    if let statistics, statistics.columns.count + statistics.expressions.count > StatisticsDefinition.keysMax {
      return false
    }
    let parts: [Bool] = [
      version != nil, operation != nil, collation != nil, mappings != nil, dictionary != nil, statistics != nil,
    ]
    return parts.count { $0 } == 1
      && mappings?.count ?? Self.tokenTypeCount == Self.tokenTypeCount
      && (kind == .cast ? 2...2 : 1...2).contains(operation?.types.count ?? 1)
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
