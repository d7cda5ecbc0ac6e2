import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

// Functions that describe the objects in the catalog.

extension Call {
  fileprivate func view() throws -> SystemView { SystemView(session: session, names: try session.names()) }
  fileprivate var oid: OID { OID(values[0].int) }
}

extension FunctionTable {
  mutating func addCatalogFunctions() {
    add("format_type", [.oid, .int4], .text, [.stable, .acceptsNull]) { call in
      guard !call[0].isNull else { return .null }
      let names = call.oid < SQLType.citext.oid ? nil : try call.session.names()
      guard let type = names?.catalog.type(call.oid) ?? SQLType(oid: call.oid) else {
        return .text(call.oid == 0 ? "-" : PostgresBuiltins.type(call.oid)?.displayName ?? "???")
      }
      if let names { return .text(names.displayName(type, modifier: call[1].isNull ? -1 : Int32(call[1].int))) }
      return .text(call[1].isNull ? type.displayName : type.displayName(modifier: Int32(call[1].int)))
    }
    let absent: [SQLState] = [
      .undefinedTable, .undefinedObject, .undefinedFunction, .ambiguousFunction, .invalidSchemaName,
      .featureNotSupported,
    ]
    for type in [SQLType.regclass, .regtype, .regnamespace, .regproc, .regprocedure, .regoper, .regoperator, .regrole] {
      add("to_" + type.name, [.text], type, .stable) { call in
        do { return .integer(try call.session.oid(named: call[0].string, as: type)) } catch let error as SQLError
          where absent.contains(error.state)
        { return .null }
      }
    }
    add("pg_ts_config_is_visible pg_ts_dict_is_visible", [.oid], .bool, .stable) { call in
      let names = try call.session.names()
      return names.catalog.addOn(call.oid).map { .bool(names.isVisible($0)) } ?? .null
    }
    add("pg_table_is_visible", [.oid], .bool, .stable) { call in
      let names = try call.session.names()
      if let type = names.catalog.compositeType(withRelation: call.oid).flatMap({
        names.catalog.stored.userType($0.oid)
      }) {
        return .bool(names.isVisible(type))
      }
      return names.catalog.relation(call.oid).map { .bool(names.isVisible($0)) } ?? .null
    }
    add("pg_type_is_visible", [.oid], .bool, .stable) { call in
      guard !ImplementedBuiltins.hasType(call.oid) else { return .bool(true) }
      let names = try call.session.names()
      if let provider = names.catalog.type(call.oid)?.provider { return .bool(names.reaches(provider)) }
      return names.catalog.type(call.oid).map { .bool($0.definition.map(names.isVisible) ?? true) } ?? .null
    }
    addVisibilityOfBuiltInObjects()
    add("pg_get_userbyid", [.oid], .name, .stable) { call in
      .text(try call.view().roleName(call[0]) ?? "unknown (OID=\(call.oid))")
    }
    add("pg_tablespace_location", [.oid], .text, .stable) { call in
      guard call.oid == 0 || call.oid == SystemTable.defaultTablespace else {
        throw SQLError(.undefinedObject, "tablespace with OID \(call.oid) does not exist")
      }
      return .text("")
    }
    addKeywords()
    SequenceFunctions.add(to: &self)
    addIndexProperties()
    addInformationSchemaFunctions()
    addDefinitions()
    add("shobj_description", [.oid, .name], .text, .stable) { call in
      let comments = try call.view().sharedComments(in: call.session.systemTables.named(call[1].string)?.oid ?? 0)
      return comments.first { $0.object == call.oid }.map { .text($0.text) } ?? .null
    }
    add("obj_description", [.oid, .name], .text, .stable, optional: 1) { call in
      let list = call.optional(1).map { name in call.session.systemTables.named(name.string)?.oid ?? 0 }
      var view = try call.view()
      view.sources = RowSources(view.catalog, only: Set(view.catalog.sources(ofPart: call.oid)))
      let comments = try list == SubscriptionListing.list ? SubscriptionListing(view).comments : view.comments
      let comment = comments.first {
        $0.object == call.oid && $0.column == 0 && $0.list == list ?? $0.list
      }
      return comment.map { .text($0.text) } ?? .null
    }
    add("col_description", [.oid, .int4], .text, .stable) { call in
      let catalog = try call.session.names().catalog
      let columns = catalog.relation(call.oid)?.columns ?? catalog.compositeType(withRelation: call.oid)?.columns
      let comment = columns?.first { $0.id == call[1].int }?.comment
      return comment.map(Datum.text) ?? .null
    }
    add("acldefault", [.byte, .oid], .textArray, .stable) { call in
      let privileges =
        [
          "r": call.session.postgresVersion < .v17 ? "arwdDxt" : "arwdDxtm", "s": "rwU", "n": "UC", "d": "CTc",
          "t": "C", "L": "rw", "f": "X",
        ][call[0].string] ?? "U"
      let owner = try call.view().roleName(call[1]) ?? String(call[1].int)
      let held = Privileges(Privileges.all.filter { privileges.contains($0.letter) }.map(\.privilege))
      var items = [AccessList.Item(grantee: owner, grantor: owner, privileges: held)]
      if ["d", "f", "l", "T"].contains(call[0].string) {
        let shared = held.subtracting(.create)
        items.insert(AccessList.Item(grantee: AccessList.Item.everyone, grantor: owner, privileges: shared), at: 0)
      }
      return .list(items.map { .text($0.text) }, of: .text)
    }
    addRows(
      "pg_options_to_table", [.textArray], .record, fields: [Field("option_name", .text), Field("option_value", .text)]
    ) { call in
      call[0].array.elements.filter { !$0.isNull }.map { option in
        let parts = option.bytes.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
        return [.bytes(Array(parts[0])), parts.count == 2 ? .bytes(Array(parts[1])) : .null]
      }
    }
    PartitionFunctions.add(to: &self)
    PublicationListing.addFunctions(to: &self)
    StatisticsListing.addFunctions(to: &self)
  }

  /// All objects of these kinds are in `pg_catalog`, so they are visible if they exist.
  private mutating func addVisibilityOfBuiltInObjects() {
    let kinds: [(name: String, oids: @Sendable () -> [OID])] = [
      ("opclass", { OperatorClass.all.map(\.oid) }),
      ("opfamily", { OperatorClass.all.map(\.oid) }), ("ts_parser", { [BuiltInAddOns.parser] }),
      ("ts_template", { DictionaryDefinition.Template.allCases.map(\.oid) }), ("conversion", { [] }),
    ]
    for kind in kinds {
      add("pg_\(kind.name)_is_visible", [.oid], .bool, .stable) { kind.oids().contains($0.oid) ? .bool(true) : .null }
    }
  }

  private mutating func addKeywords() {
    let fields = [
      Field("word", .text), Field("catcode", .byte), Field("barelabel", .bool), Field("catdesc", .text),
      Field("baredesc", .text),
    ]
    let categories = [
      "U": "unreserved", "C": "unreserved (cannot be function or type name)",
      "T": "reserved (can be function or type name)", "R": "reserved",
    ]
    addRows("pg_get_keywords", [], .record, fields: fields) { _ in
      PostgresTables.keywords.map { keyword -> [Datum] in
        [
          .text(keyword.word), .text(keyword.category), .bool(keyword.isBareLabel),
          categories[keyword.category].map(Datum.text) ?? .null,
          .text(keyword.isBareLabel ? "can be bare label" : "requires AS"),
        ]
      }
    }
  }

  private mutating func addInformationSchemaFunctions() {
    let measures = [
      "character_maximum_length", "character_octet_length", "numeric_precision", "numeric_precision_radix",
      "numeric_scale",
      "datetime_precision",
    ]
    for (name, column) in zip(Self.informationSchemaNames.dropFirst(), measures) {
      add(name, [.oid, .int4], .int4, .stable) { call in
        guard let type = SQLType(oid: call.oid),
          let value = try InformationSchema(call.view()).dimensions(type, Int32(call[1].int))[column]
        else { return .null }
        return try .checked(value.int, as: .int4)
      }
    }
    addRows("_pg_expandarray", [.anyArray], .record, fields: [Field("x", .anyElement), Field("n", .int4)]) { call in
      call[0].array.elements.enumerated().map { [$1, .integer($0 + 1)] }
    }
  }

  private mutating func addDefinitions() {
    add("pg_get_ruledef", [.oid, .bool], .text, .stable, optional: 1) { call in
      let view = try call.view()
      guard let stored = view.catalog.relation(call.oid)?.definingView else { return .null }
      let name = view.names.displayName(.view(stored), isQualified: call.optional(1)?.isTrue != true)
      let query = try view.definition(stored, isPretty: call.optional(1)?.isTrue == true)
      return .text("CREATE RULE \"_RETURN\" AS\n    ON SELECT TO \(name) DO INSTEAD \(query)")
    }
    add("pg_get_expr", [.text, .oid, .bool], .text, .stable, optional: 1) { call in
      let view = try call.view()
      let stored = StoredExpression(text: call[0].string)
      if stored.text == PartitionListing.boundNode {
        return try PartitionFunctions.text(call, position: 1) { try $0.bound(of: $1) }
      }
      // `pg_proc.proargdefaults` and the expressions of domains have the text that is shown.
      guard call[1].int != 0, call[1].int != SystemOID.type else { return call[0] }
      guard let table = view.catalog.relation(OID(call[1].int))?.asTable else { return .null }
      let isPretty = call.optional(2)?.isTrue ?? false
      if let text = try PolicyListing(view: view).text(ofHandle: stored.text, in: table, isPretty: isPretty) {
        return text
      }
      return .text(try view.printer.display(stored, in: table, isPretty: isPretty))
    }
    for parameters in [[SQLType.oid], [.oid, .bool], [.oid, .int4], [.text], [.text, .bool]] {
      add("pg_get_viewdef", parameters, .text, .stable) { call in
        let view = try call.view()
        let relation =
          parameters[0] == .oid
          ? view.catalog.relation(call.oid) : try view.names.relation(Syntax.Name(text: call[0].string))
        guard let stored = relation?.definingView else { return .null }
        if parameters.last == .int4 {
          return .text(try view.definition(stored, isPretty: true, width: Int(call[1].int)))
        }
        return .text(try view.definition(stored, isPretty: call.optional(1)?.isTrue == true))
      }
    }
    add("pg_get_constraintdef", [.oid, .bool], .text, .stable, optional: 1) { call in
      try call.view().constraintDefinition(call.oid, isPretty: call.optional(1)?.isTrue ?? false).map(Datum.text)
        ?? .null
    }
    for parameters in [[SQLType.oid], [.oid, .int4, .bool]] {
      add("pg_get_indexdef", parameters, .text, .stable) { call in
        let view = try call.view()
        guard case .index(let index, let table)? = view.catalog.relation(call.oid) else { return .null }
        let isPretty = call.optional(2)?.isTrue ?? false
        guard let number = call.optional(1)?.index, number != 0 else {
          return .text(try view.definition(index, of: table, isPretty: isPretty))
        }
        let columns =
          try view.printer.keys(of: index, in: table, isPretty: isPretty).map(\.text)
          + index.included.map { Quoting.identifier(table.column($0).name) }
        return .text(columns.indices.contains(number - 1) ? columns[number - 1] : "")
      }
    }
    add("pg_get_serial_sequence", [.text, .text], .text, .stable) { call in
      let names = try call.session.names()
      let table = try names.table(Syntax.Name(text: call[0].string))
      let owner = SequenceDescriptor.Owner(
        table: table.oid, column: table.columns[try table.position(of: Syntax.Name(name: call[1].string))].id)
      return names.catalog.sequences(ownedBy: table.oid).first { $0.column == owner }.map {
        .text(names.displayName(.sequence($0), isQualified: true))
      } ?? .null
    }
  }
}
