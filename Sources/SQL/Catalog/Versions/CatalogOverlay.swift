import FSSQLTypes

/// Adds a session's temporary objects to versions of its database's catalog (Docs/Decisions/0133).
///
/// Other sessions do not know these objects, and so can drop something that they use. An object that has lost a dependency is left
/// out, with everything that depends on it, as if the drop had cascaded. So is a table whose composite values have a field
/// whose type has changed, because they would be decoded wrongly.
package struct CatalogOverlay {
  /// A field of a composite type that occurs in a temporary table's column.
  private struct StoredField: Hashable {
    let table: OID
    let column: UInt16
    let type: OID
    let field: UInt16
  }

  /// The last result, and the keys of its temporary rows.
  package private(set) var merged = StoredCatalog.empty
  private var keys: [CatalogKey] = []
  /// The dependencies that some shared catalog has had. Iterated only if followed by a sort.
  private var used: Set<OID> = []
  /// The type with which each field was first seen. Never iterated.
  private var fieldTypes: [StoredField: OID] = [:]

  package init() {}

  /// `rows` are those of all temporary objects. Only the changed ones are decoded while `catalog` stays the same. Throws XX001.
  package mutating func merge(_ rows: [StoredCatalog.RowUpdate], into catalog: StoredCatalog) throws {
    let existing = Set(rows.map(\.key))
    let removed = keys.filter { !existing.contains($0) }
    var result = try Self.applying(rows, removing: removed, to: catalog === merged.shared ? merged : catalog)
    var dependencies: Set<OID> = []
    for case (.object(let oid), _) in rows { dependencies.formUnion(result.index[oid]?.dependencies ?? []) }
    used = dependencies.filter { used.contains($0) || catalog.has($0) }

    var hidden = updateFieldTypes(in: result)
    var lost = used.filter { !catalog.has($0) }.union(hidden).sorted()
    while let oid = lost.popLast() {
      let dependents = result.index.members(of: .dependents(of: oid)).map(\.oid)
      lost += dependents.filter { $0.isTemporary && hidden.insert($0).inserted }
    }
    if !hidden.isEmpty { result = try Self.applying([], removing: hidden.sorted().map(CatalogKey.object), to: result) }
    merged = result.layered(on: catalog)
    keys = rows.map(\.key)
  }

  /// Returns the temporary tables in which the type of a field has changed.
  private mutating func updateFieldTypes(in catalog: StoredCatalog) -> Set<OID> {
    let earlier = exchange(&fieldTypes, with: [:])
    var changed: Set<OID> = []
    for table in catalog.index.members(of: .relations(in: .temporarySchema)).compactMap(\.table) {
      var waiting = table.columns.map { (column: $0.id, type: $0.type) }
      while let (column, type) = waiting.popLast() {
        if let element = type.element { waiting.append((column, element)) }
        for field in type.fields ?? [] {
          let key = StoredField(table: table.oid, column: column, type: type.oid, field: field.id)
          let first = earlier[key] ?? field.type.oid
          if first != field.type.oid { changed.insert(table.oid) }
          if fieldTypes.updateValue(first, forKey: key) == nil { waiting.append((column, field.type)) }
        }
      }
    }
    return changed
  }

  private static func applying(
    _ rows: [StoredCatalog.RowUpdate], removing keys: [CatalogKey], to catalog: StoredCatalog
  )
    throws -> StoredCatalog
  {
    let removals: [StoredCatalog.RowUpdate] = keys.map { (key: $0, row: nil) }
    return try catalog.applying(removals + rows, version: catalog.version, isProvisional: catalog.isProvisional)
  }
}

extension StoredCatalog {
  fileprivate func has(_ oid: OID) -> Bool { index[oid] != nil || index.table(withPart: oid) != nil }
}

extension CatalogSnapshot {
  /// Whether an OID is that of a temporary object, or of the row type of one.
  package func isTemporary(_ oid: OID) -> Bool { oid.isTemporary || type(oid)?.dependency?.isTemporary == true }

  /// Checks an object's new row. Throws 0A000 if the shared catalog would refer to a temporary object, or if the object would
  /// enter or leave the temporary schema.
  package func checkPersistence(of oid: OID, row: [UInt8]) throws {
    let object = CatalogObject(row: nil, try stored.decode(row, of: oid), among: stored.index)
    // A routine of any schema is stored with the temporary objects that it uses.
    if oid.isTemporary, object.routine != nil, object.dependencies.contains(where: isTemporary) { return }
    let schemas = object.routine.map { [$0.schema] } ?? object.names.map(\.namespace)
    guard oid == .temporarySchema || schemas.allSatisfy({ $0.isTemporary == oid.isTemporary }) else {
      throw SQLError(.featureNotSupported, "cannot move objects into or out of temporary schemas")
    }
    guard oid.isTemporary || !object.dependencies.contains(where: isTemporary) else {
      throw SQLError.unsupported(
        "a permanent object that depends on a temporary one", hint: "Create it in the schema pg_temp.")
    }
  }
}
