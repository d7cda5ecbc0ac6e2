import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

extension FunctionTable {
  /// Adds `pg_describe_object`, whose arguments are an address of `pg_depend`.
  mutating func addObjectDescriptions() {
    add("pg_describe_object", [.oid, .oid, .int4], .text, .stable) { call in
      try call.session.names().describe(OID(call[1].int), in: OID(call[0].int), column: call[2].index).map(Datum.text)
        ?? .null
    }
  }
}

extension NameResolver {
  /// `list` is the OID of the system table that lists the object. Returns nil if there is no such object.
  fileprivate func describe(_ oid: OID, in list: OID, column: Int) throws -> String? {
    if let addOn = catalog.addOn(oid), addOn.kind.list == list { return "\(addOn.kind.rawValue) \(displayName(addOn))" }
    if let provided = ProvidedObject.all.first(where: { $0.list == list && $0.oid == oid }) {
      return provided.description
    }
    switch list {
    case 0: return nil
    case SystemOID.relation: return describe(relation: oid, column: column)
    case SystemOID.type: return catalog.type(oid).map { "type " + displayName($0, modifier: -1) }
    case SystemOID.namespace: return catalog.schema(oid).map { "schema " + $0.name }
    case SystemOID.publication: return catalog.stored.publication(oid).map { "publication " + $0.name }
    case SystemOID.policy:
      return catalog.policy(oid).map { "policy \($0.policy.name) on table \(displayName(Relation.table($0.table)))" }
    case SystemOID.rule: return describe(relation: oid).map { "rule _RETURN on " + $0 }
    case SystemOID.routine: return try catalog.context.name(of: oid, as: .regprocedure).map { "function " + $0 }
    case SystemOID.constraint:
      guard let table = catalog.table(withConstraint: oid) else {
        return catalog.domain(withConstraint: oid)?.checks.first { $0.oid == oid }.map { "constraint " + $0.name }
      }
      var names: [String] = table.allIndexes.filter { $0.constraint == oid }.map { $0.name }
      names += table.checks.filter { $0.oid == oid }.map { $0.name }
      names += table.foreignKeys.filter { $0.oid == oid }.map { $0.name }
      return names.first.map { "constraint \($0) on table \(displayName(Relation.table(table)))" }
    default: throw SQLError.unsupported("describing an object of the system table with OID \(list)")
    }
  }

  private func describe(relation oid: OID, column: Int = 0) -> String? {
    guard let relation = catalog.relation(oid) else { return nil }
    let whole = "\(relation.kind.rawValue) \(displayName(relation))"
    return column == 0 ? whole : relation.columns.first { $0.id == column }.map { "column \($0.name) of \(whole)" }
  }
}
