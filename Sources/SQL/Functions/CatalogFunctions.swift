// Functions that describe the objects in the catalog.

extension Call {
  fileprivate func view() throws -> SystemView { SystemView(session: session, names: try session.names()) }
  fileprivate var oid: OID { OID(values[0].int) }
}

extension FunctionTable {
  mutating func addCatalogFunctions() {
    add("format_type", [.oid, .int4], .text, [.stable, .acceptsNull]) { call in
      guard !call[0].isNull else { return .null }
      guard let type = SQLType(oid: call.oid) else { return .text(call.oid == 0 ? "-" : "???") }
      return .text(call[1].isNull ? type.displayName : type.displayName(modifier: Int32(call[1].int)))
    }
    for type in [SQLType.regclass, .regtype, .regnamespace] {
      add("to_" + type.name, [.text], type, .stable) { call in
        do { return .integer(try call.session.oid(named: call[0].string, as: type)) } catch let error as SQLError
          where [.undefinedTable, .undefinedObject, .invalidSchemaName, .featureNotSupported].contains(error.state)
        { return .null }
      }
    }
    add("pg_table_is_visible", [.oid], .bool, .stable) { call in
      let names = try call.session.names()
      return names.catalog.relation(call.oid).map { .bool(names.isVisible($0)) } ?? .null
    }
    add("pg_type_is_visible", [.oid], .bool, .stable) { SQLType(oid: $0.oid) == nil ? .null : .bool(true) }
    add("pg_get_userbyid", [.oid], .name, .stable) { call in
      if call[0] == SystemView.roleOID(call.session.user) { return .text(call.session.user) }
      return .text(try call.view().roles.first { SystemView.roleOID($0) == call[0] } ?? "unknown (OID=\(call.oid))")
    }
    add("pg_encoding_to_char", [.int4], .name, .stable) { .text($0[0].int == 6 ? "UTF8" : "") }
    addDefinitions()
    // There are no comments, publications or extended statistics.
    add("obj_description shobj_description", [.oid, .name], .text, .stable, optional: 1) { _ in .null }
    add("col_description", [.oid, .int4], .text, .stable) { _ in .null }
    add("pg_get_statisticsobjdef_columns", [.oid], .text, .stable) { _ in .null }
    add("pg_relation_is_publishable", [.regclass], .bool, .stable) { _ in .bool(false) }
  }

  private mutating func addDefinitions() {
    add("pg_get_expr", [.text, .oid, .bool], .text, .stable, optional: 1) { call in
      guard call.optional(2)?.isTrue == true, case let view = try call.view(),
        case .table(let table)? = view.catalog.relation(OID(call[1].int))
      else { return call[0] }
      return .text(try view.display(call[0].string, in: table, isPretty: true))
    }
    add("pg_get_constraintdef", [.oid, .bool], .text, .stable, optional: 1) { call in
      try call.view().constraintDefinition(call.oid, isPretty: call.optional(1)?.isTrue ?? false).map(Datum.text)
        ?? .null
    }
    for parameters in [[SQLType.oid], [.oid, .int4, .bool]] {
      add("pg_get_indexdef", parameters, .text, .stable) { call in
        let view = try call.view()
        guard case .index(let index, let table)? = view.catalog.relation(call.oid) else { return .null }
        guard let number = call.optional(1)?.index, number != 0 else {
          return .text(view.definition(index, of: table, isPretty: call.optional(2)?.isTrue ?? false))
        }
        guard index.columns.indices.contains(number - 1) else { return .text("") }
        return .text(Quoting.identifier(table.columns[table.position(ofColumn: index.columns[number - 1].id)].name))
      }
    }
    add("pg_get_serial_sequence", [.text, .text], .text, .stable) { call in
      let names = try call.session.names()
      let table = try names.table(Syntax.Name(text: call[0].string))
      let owner = SequenceDescriptor.Owner(
        table: table.oid, column: table.columns[try table.position(of: Syntax.Name(name: call[1].string))].id)
      return names.catalog.sequences.first { $0.column == owner }.map {
        .text(names.displayName(.sequence($0), isQualified: true))
      } ?? .null
    }
  }
}

extension Syntax.Name {
  /// Parses a name that is given as a string. Throws 42602.
  init(text: String) throws {
    guard let parts = Quoting.identifiers(in: text, separator: "."), !parts.isEmpty else {
      throw SQLError(.invalidName, "invalid name syntax")
    }
    self = try Parser.name(parts)
  }
}
