import FSCPgQuery
import FSSQLTypes

// Storage hints.

extension Parser {
  static func storageParameters(_ list: [Node], resets: Bool = false) throws -> [Syntax.StorageParameter] {
    try list.map { node in
      let element = node.pointee.def_elem.pointee
      let value = try items(element.arg).first.map(word)
      guard !resets || value == nil else {
        throw SQLError(.syntaxError, "RESET must not include values for parameters")
      }
      let name = [string(element.defnamespace), string(element.defname)].compactMap { $0 }.joined(separator: ".")
      return Syntax.StorageParameter(name: name, value: resets ? nil : value ?? "true")
    }
  }

  static func checkTablespace(_ name: UnsafeMutablePointer<CChar>?) throws {
    guard string(name) ?? "pg_default" == "pg_default" else { throw unsupported("a tablespace") }
  }

  /// Adds UNLOGGED and the parameters of WITH to a statement that creates a relation.
  static func hinted(
    _ creation: Syntax.Definition, _ relation: UnsafeMutablePointer<PgQuery__RangeVar>, _ options: [Node] = []
  ) throws -> Syntax.Definition {
    var changes: [Syntax.HintChange] = options.isEmpty ? [] : [.parameters(try storageParameters(options))]
    if string(relation.pointee.relpersistence) == "u" { changes.append(.setLogged(false)) }
    return changes.isEmpty ? creation : .createWithHints(creation, try name(relation), changes)
  }

  /// Returns nil for any other kind of change.
  static func hintChange(_ change: PgQuery__AlterTableCmd) throws -> Syntax.HintChange? {
    let name = string(change.name) ?? ""
    switch change.subtype {
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetRelOptions: return .parameters(try storageParameters(items(change.def)))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_ResetRelOptions:
      return .parameters(try storageParameters(items(change.def), resets: true))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetOptions:
      return .columnParameters(name, try storageParameters(items(change.def)))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_ResetOptions:
      return .columnParameters(name, try storageParameters(items(change.def), resets: true))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetLogged: return .setLogged(true)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetUnLogged: return .setLogged(false)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_ClusterOn: return .cluster(index: name)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DropCluster: return .cluster(index: nil)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_ReplicaIdentity:
      let identity = change.def.pointee.replica_identity_stmt.pointee
      return .replicaIdentity(string(identity.identity_type) ?? "d", index: string(identity.name))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetStatistics where !name.isEmpty:
      return .columnProperty(name, .statistics, try items(change.def).first.map(word) ?? "-1")
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetStorage: return .columnProperty(name, .storage, try word(change.def))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetCompression: return .columnProperty(name, .compression, try word(change.def))
    // These ask for what every relation has anyway.
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DropOids,
      PG_QUERY__ALTER_TABLE_TYPE__AT_SetTableSpace where name == "pg_default",
      PG_QUERY__ALTER_TABLE_TYPE__AT_SetAccessMethod where name == "heap" || name.isEmpty:
      return .parameters([])
    default: return nil
    }
  }
}
