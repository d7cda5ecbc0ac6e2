import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

// The views of `information_schema` that span several kinds of objects.

extension InformationSchema {
  private var database: DatabaseDescriptor { view.transaction.database }

  private func object(_ kind: String, _ schema: OID, _ name: String) -> Row {
    merged(naming("object", schema, name), ["object_type": .text(kind)])
  }

  private func isDomain(_ type: UserType) -> Bool { view.catalog.type(type.oid)?.isDomain == true }

  func usagePrivileges(includesPublic: Bool) -> [Row] {
    let everyone: Row = [
      "grantor": .text(Role.administratorName), "grantee": .text("PUBLIC"), "privilege_type": .text("USAGE"),
      "is_grantable": answer(false),
    ]
    var rows: [Row] = []
    for collation in CollationListing.all(in: view.catalog)
    where includesPublic || principal.inherits(Role.administratorName) {
      rows.append(merged(object("COLLATION", collation.schema, collation.name), everyone))
    }
    for type in view.catalog.stored.types where isDomain(type) {
      let name = object("DOMAIN", type.schema, type.name)
      rows += grants(of: .usage, on: Securable(type, in: database), named: name, includesPublic: includesPublic)
    }
    for sequence in view.sources.sequences {
      let name = object("SEQUENCE", sequence.schema, sequence.name)
      rows += grants(
        of: .usage, on: Securable(.sequence(sequence), in: database), named: name, includesPublic: includesPublic)
    }
    return rows
  }

  func rowTypePrivileges(includesPublic: Bool) -> [Row] {
    var types = view.catalog.stored.types.filter { view.catalog.type($0.oid)?.isComposite == true && !isDomain($0) }
    for relation in view.sources.userRelations where relation.kind == .table || relation.kind == .view {
      if let type = view.catalog.rowType(of: relation).definition { types.append(type) }
    }
    return types.flatMap { type -> [Row] in
      let name = naming("udt", type.schema, type.name)
      let rows = grants(of: .usage, on: Securable(type, in: database), named: name, includesPublic: includesPublic)
      return rows.map { merged($0, ["privilege_type": .text("TYPE USAGE")]) }
    }
  }

  func viewColumns() -> [Row] {
    var rows: [Row] = []
    for stored in view.sources.views {
      for oid in Set(stored.dependencies).sorted() {
        guard let relation = view.catalog.relation(oid), principal.owns(Securable(relation, in: database)) else {
          continue
        }
        let used: [UInt16] = stored.references.filter { $0.oid == oid }.flatMap { $0.usedColumns }
        let names = merged(
          naming("view", stored.schema, stored.name), naming("table", relation.identity.schema, relation.identity.name))
        for column in relation.columns where used.contains(column.id) {
          rows.append(merged(names, ["column_name": .text(column.name)]))
        }
      }
    }
    return rows
  }

  /// Returns a row for each column, attribute, domain, parameter and result that the user can see. With `onlyArrays`, it describes
  /// the type of the elements.
  func typeUses(onlyArrays: Bool) -> [Row] {
    var rows: [Row] = []
    func add(_ uses: [(number: Int, type: SQLType)], of securable: Securable, _ name: Row) {
      guard principal.owns(securable) || !principal.privileges(on: securable).isEmpty else { return }
      for (number, type) in uses {
        if !onlyArrays {
          rows.append(merged(name, ["dtd_identifier": .text("\(number)")]))
        } else if type.isPlainArray, let element = type.element {
          let own: Row = [
            "collection_type_identifier": .text("\(number)"), "dtd_identifier": .text("a\(number)"),
            "data_type": .text(element.definition == nil ? element.displayName : "USER-DEFINED"),
          ]
          rows.append(
            merged(name, own, naming("udt", element.definition?.schema ?? SchemaDescriptor.system.oid, element.name)))
        }
      }
    }
    for relation in allRelations {
      let name = object("TABLE", relation.identity.schema, relation.identity.name)
      add(relation.columns.map { (Int($0.id), $0.type) }, of: Securable(relation, in: database), name)
    }
    for type in view.catalog.stored.types {
      let name = object(isDomain(type) ? "DOMAIN" : "USER-DEFINED TYPE", type.schema, type.name)
      add(type.kind.parts.enumerated().map { ($0 + 1, $1.type) }, of: Securable(type, in: database), name)
    }
    for routine in view.catalog.stored.routines {
      let types: [SQLType] = [routine.result] + routine.parameters.map { $0.type }
      let name = object("ROUTINE", routine.schema, "\(routine.name)_\(routine.oid)")
      add(types.enumerated().map { ($0, $1) }, of: Securable(routine, in: database), name)
    }
    return rows
  }
}
