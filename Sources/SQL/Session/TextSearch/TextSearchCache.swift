import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// The dictionaries that a session has loaded. They are found by their definitions, so no change of the catalog invalidates them.
package final class TextSearchCache {
  private var dictionaries: [(definition: DictionaryDefinition, loaded: SearchDictionary)] = []
  /// The built-in configuration that was used last.
  private var recent: (oid: OID, dictionaries: [[SearchDictionary]])?

  private static let dictionariesMax = 32

  /// Throws 42704 unless the OID is that of an object of this kind.
  package static func find(_ kind: AddOnKind, _ oid: OID, _ statement: StatementContext) throws -> AddOnDescriptor {
    let found =
      try BuiltInAddOns.find(oid) ?? statement.catalog.addOn(oid) ?? statement.names().catalog.addOn(oid)
    guard let found, found.kind == kind else {
      throw SQLError(.undefinedObject, "\(kind.rawValue) with OID \(oid) does not exist")
    }
    return found
  }

  package func dictionary(_ oid: OID, _ statement: StatementContext) throws -> SearchDictionary {
    guard let definition = try Self.find(.dictionary, oid, statement).dictionary else { throw SQLError.invalidCatalog }
    if let known = dictionaries.first(where: { $0.definition == definition }) { return known.loaded }
    let loaded = try SearchDictionary(definition)
    if dictionaries.count == Self.dictionariesMax { dictionaries.removeFirst() }
    dictionaries.append((definition, loaded))
    return loaded
  }

  /// Returns a configuration's dictionaries for each token type.
  package func configuration(_ oid: OID, _ statement: StatementContext) throws -> [[SearchDictionary]] {
    if let recent, recent.oid == oid { return recent.dictionaries }
    let mappings = try Self.find(.configuration, oid, statement).mappings ?? []
    let loaded = try mappings.map { list in try list.map { try dictionary($0, statement) } }
    if BuiltInAddOns.find(oid) != nil { recent = (oid, loaded) }
    return loaded
  }
}
