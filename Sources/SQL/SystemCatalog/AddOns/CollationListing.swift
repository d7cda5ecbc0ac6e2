import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

/// `pg_collation`, and the functions that describe collations.
enum CollationListing {
  static let table = SystemTable(
    "pg_collation", keys: ["oid": .source], builtInRows: { _ in PredefinedCollations.all.compactMap(row) },
    rows: { $0.sources.addOns.compactMap(row) })

  /// Returns the predefined collations and those of the database.
  static func all(in catalog: CatalogSnapshot) -> [AddOnDescriptor] {
    PredefinedCollations.all + catalog.stored.addOns.filter { $0.collation != nil }
  }

  private static func row(_ addOn: AddOnDescriptor) -> SystemTable.Row? {
    guard let definition = addOn.collation else { return nil }
    var row = SystemTable.builtIn("coll", addOn.oid, addOn.name, in: addOn.schema, [:])
    row["collowner"] = SystemView.roleOID(addOn.owner)
    row["collisdeterministic"] = .bool(definition.isDeterministic)
    row["collversion"] = definition.version.map(Datum.text)
    row["collencoding"] = definition.locale.icu != nil || addOn.oid < 1_000 ? .int(-1) : SystemTable.utf8Encoding
    if let locale = definition.locale.icu {
      row["collprovider"] = .text("i")
      row["colliculocale"] = .text(locale)
    } else if addOn.oid == Collation.default.oid {
      row["collprovider"] = .text("d")
    } else {
      row["collprovider"] = .text("c")
      row["collcollate"] = .text(definition.locale.collate)
      row["collctype"] = .text(definition.locale.ctype)
    }
    return row
  }

  static func addFunctions(to table: inout FunctionTable) {
    table.add("pg_collation_is_visible", [.oid], .bool, .stable) { call in
      let names = try call.session.names()
      return names.catalog.descriptor(of: Collation(oid: OID(call[0].int))).map { .bool(names.isVisible($0)) } ?? .null
    }
    table.add("pg_collation_actual_version", [.oid], .text, .volatile) { call in
      let collation = Collation(oid: OID(call[0].int))
      guard var definition = try call.session.names().catalog.descriptor(of: collation)?.collation else {
        throw SQLError(.undefinedObject, "collation with OID \(collation.oid) does not exist")
      }
      if collation == .default { definition.locale = call.session.identity.database.locale }
      return try definition.makeCollator()?.identity.version.map(Datum.text) ?? .null
    }
    // `CollationBinder` replaces it in a statement that has any other collation.
    table.add("pg_collation_for", [.any], .text, [.stable, .acceptsNull]) { call in
      guard call.types[0] != .unknown else { return .null }
      try Collation.check(appliesTo: call.types[0])
      return .text(try call.session.names().name(of: Collation(of: call.types[0]) ?? .default))
    }
  }
}
