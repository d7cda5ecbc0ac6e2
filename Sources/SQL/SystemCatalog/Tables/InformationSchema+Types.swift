import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

// The views of `information_schema` that describe domains and composite types.

extension InformationSchema {
  /// Returns the columns that describe a data type. `prefix` starts the names of those that name it.
  private func dataType(_ field: Field, prefix: String = "udt") -> Row {
    let type = field.type
    var row = merged(
      naming(prefix, type.definition?.schema ?? view.catalog.schema(providedBy: type.provider) ?? 0, type.name),
      dimensions(type, field.modifier))
    row["data_type"] = .text(type.isPlainArray ? "ARRAY" : type.dependency != nil ? "USER-DEFINED" : type.displayName)
    guard let collation = field.collation.flatMap({ view.catalog.descriptor(of: $0) }) else { return row }
    return merged(row, naming("collation", collation.schema, collation.name))
  }

  /// The column of a domain shows the underlying type, and names the domain separately.
  func typeColumns(of column: ColumnDescriptor) -> Row {
    guard var underlying = column.type.underlying, let domain = view.catalog.typeDescriptor(column.type.oid) else {
      return dataType(column.field)
    }
    underlying.collation = column.collation
    var row = merged(dataType(underlying), naming("domain", domain.schema, domain.name))
    if domain.columns[0].isNotNull { row["is_nullable"] = answer(false) }
    return row
  }

  private func sees(_ type: TypeDescriptor, isOwned: Bool = false) -> Bool {
    if principal.inherits(type.owner) { return true }
    guard !isOwned, let definition = view.catalog.stored.userType(type.oid) else { return false }
    return !principal.privileges(on: Securable(definition, in: view.identity.database)).isEmpty
  }

  func domains(areOwned: Bool) throws -> [Row] {
    try view.sources.domains.filter { sees($0, isOwned: areOwned) }.map { (domain: TypeDescriptor) -> Row in
      var row = merged(naming("domain", domain.schema, domain.name), dataType(domain.columns[0].field))
      row["domain_default"] = try domain.columns[0].defaultValue.map { .text(try view.printer.display($0, in: nil)) }
      row["dtd_identifier"] = .text("1")
      return row
    }
  }

  func domainConstraints(areOwned: Bool) throws -> [Row] {
    var rows: [Row] = []
    for domain in view.sources.domains where sees(domain, isOwned: areOwned) {
      for check in domain.checks {
        var row = merged(naming("domain", domain.schema, domain.name), naming("constraint", domain.schema, check.name))
        row["is_deferrable"] = answer(false)
        row["initially_deferred"] = answer(false)
        row["check_clause"] = try view.constraintDefinition(check.oid, isPretty: false).map {
          .text(String($0.dropFirst("CHECK ".count)))
        }
        rows.append(row)
      }
    }
    return rows
  }

  func columnDomains() -> [Row] {
    var rows: [Row] = []
    for relation in view.sources.userRelations {
      for column in relation.columns where column.type.isDomain {
        guard let domain = column.type.definition, principal.inherits(domain.owner) else { continue }
        let table = naming("table", relation.identity.schema, relation.identity.name)
        rows.append(merged(table, naming("domain", domain.schema, domain.name), ["column_name": .text(column.name)]))
      }
    }
    return rows
  }

  func compositeTypes() -> [Row] {
    let fixed: Row = ["user_defined_type_category": .text("STRUCTURED"), "is_instantiable": answer(true)]
    return view.sources.compositeTypes.filter { sees($0) }.map {
      merged(naming("user_defined_type", $0.schema, $0.name), fixed)
    }
  }

  func attributes() -> [Row] {
    var rows: [Row] = []
    for type in view.sources.compositeTypes where sees(type) {
      for column in type.columns {
        let own: Row = [
          "attribute_name": .text(column.name), "ordinal_position": .integer(column.id), "is_nullable": answer(true),
          "dtd_identifier": .text(String(column.id)), "is_derived_reference_attribute": answer(false),
        ]
        rows.append(merged(naming("udt", type.schema, type.name), dataType(column.field, prefix: "attribute_udt"), own))
      }
    }
    return rows
  }
}
