import FSSQLTypes

extension NameResolver {
  /// Returns the kind and the name of an object for a message, such as `view v`.
  package func describe(object oid: OID) -> String {
    if let schema = catalog.schema(oid) { return "schema \(schema.name)" }
    if let addOn = catalog.addOn(oid) { return "\(addOn.kind.rawValue) \(displayName(addOn))" }
    if let relation = catalog.relation(oid) { return "\(relation.kind.rawValue) \(displayName(relation))" }
    if let routine = catalog.routine(oid) { return "function " + signature(routine) }
    if let publication = catalog.stored.publication(oid) { return "publication \(publication.name)" }
    return "type \(catalog.type(oid)?.displayName ?? "")"
  }

  /// Like `describe(object:)`, for a dependent that this catalog has, such as `trigger audit on table t`.
  package func describe(_ dependent: Dependent) -> String {
    let object = describe(object: dependent.object)
    guard let table = catalog.relation(dependent.object)?.asTable ?? catalog.typeDescriptor(dependent.object)?.asTable
    else { return object }
    switch dependent.part {
    case .partitionKey, .partition, .child, .typedTable, .addOn, .view, .routine, .type, .statistics, .ownedSequence,
      .publishedSchema:
      return object
    case .attribute(let id): return "column \(table.column(id).name) of composite \(object)"
    case .column(let id), .generatedColumn(let id): return "column \(table.column(id).name) of \(object)"
    case .columnDefault(let id):
      let column = table.column(id)
      return "\(column.identity == nil ? "default value for " : "")column \(column.name) of \(object)"
    case .domainCheck(let oid): return "constraint \(table.checks.first { $0.oid == oid }?.name ?? "")"
    case .check(let oid): return "constraint \(table.checks.first { $0.oid == oid }?.name ?? "") on \(object)"
    case .foreignKey(let oid): return "constraint \(table.foreignKeys.first { $0.oid == oid }?.name ?? "") on \(object)"
    case .policy(let oid): return "policy \(catalog.policy(oid)?.policy.name ?? "") on \(object)"
    case .trigger(let oid): return "trigger \(table.triggers.first { $0.oid == oid }?.name ?? "") on \(object)"
    case .rewrite: return "the online rewrite of \(object)"
    case .parameter(let name): return "parameter \(name) of \(object)"
    case .publishedTable(let oid):
      let publication: OID = table.publications.first { $0.oid == oid }?.publication ?? 0
      return "\(object) in \(describe(object: publication))"
    case .index(let oid), .primaryKey(let oid):
      let index = table.allIndexes.first { $0.oid == oid }
      return index?.constraint == nil ? "index \(index?.name ?? "")" : "constraint \(index?.name ?? "") on \(object)"
    }
  }
}
