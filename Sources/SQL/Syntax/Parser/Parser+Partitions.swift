import FSCPgQuery
import FSSQLTypes

// The clauses and statements of partitioned tables.

extension Parser {
  static func partitioning(_ create: PgQuery__CreateStmt) throws -> Syntax.Partitioning {
    var result = Syntax.Partitioning()
    if let parent = try names(create.n_inh_relations, create.inh_relations).first {
      guard let bound = create.partbound else {
        guard create.partspec == nil else {
          throw SQLError(.invalidObjectDefinition, "cannot create partitioned table as inheritance child")
        }
        result.inherited = try names(create.n_inh_relations, create.inh_relations)
        return result
      }
      result.parent = (parent, try partitionValues(bound.pointee))
    }
    guard let key = create.partspec?.pointee else { return result }
    let strategy: PartitionStrategy =
      switch key.strategy {
      case PG_QUERY__PARTITION_STRATEGY__PARTITION_STRATEGY_LIST: .list
      case PG_QUERY__PARTITION_STRATEGY__PARTITION_STRATEGY_RANGE: .range
      case PG_QUERY__PARTITION_STRATEGY__PARTITION_STRATEGY_HASH: .hash
      default: throw unsupported("this partitioning strategy")
      }
    let elements: [Node] = nodes(key.n_part_params, key.part_params)
    result.key = (strategy, try elements.map { try keyColumn($0.pointee.partition_elem.pointee) })
    return result
  }

  private static func keyColumn(_ element: PgQuery__PartitionElem) throws -> Syntax.IndexColumn {
    let named: Syntax.Expression? = string(element.name).map {
      Syntax.Expression(.column([$0]), at: Int(element.location))
    }
    var column = Syntax.IndexColumn(value: try named ?? expression(element.expr))
    column.operatorClass = try words(element.n_opclass, element.opclass).last
    if element.n_collation > 0 { column.collation = try name(words(element.n_collation, element.collation)) }
    return column
  }

  private static func partitionValues(_ bound: PgQuery__PartitionBoundSpec) throws -> Syntax.PartitionValues {
    func values(_ count: Int, _ items: NodeList) throws -> [Syntax.Expression] {
      try nodes(count, items).map { try expression($0) }
    }
    guard bound.is_default == 0 else { return .default }
    switch string(bound.strategy) {
    case "h": return .hash(modulus: Int(bound.modulus), remainder: Int(bound.remainder))
    case "l": return .list(try values(bound.n_listdatums, bound.listdatums))
    default:
      return try .range(
        from: values(bound.n_lowerdatums, bound.lowerdatums), to: values(bound.n_upperdatums, bound.upperdatums))
    }
  }

  /// Returns nil unless the statement attaches or detaches a partition. The grammar allows no other change beside that.
  static func alterPartition(_ alter: PgQuery__AlterTableStmt) throws -> Syntax.Definition? {
    guard let first = nodes(alter.n_cmds, alter.cmds).first?.pointee.alter_table_cmd.pointee, let node = first.def,
      node.pointee.node_case == PG_QUERY__NODE__NODE_PARTITION_CMD
    else { return nil }
    let command = node.pointee.partition_cmd.pointee
    let change: Syntax.PartitionChange
    switch first.subtype {
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DetachPartition: change = .detach(isConcurrent: command.concurrent != 0)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DetachPartitionFinalize: change = .finalizeDetach
    default: change = command.bound == nil ? .attachIndex : .attach(try partitionValues(command.bound.pointee))
    }
    return try .alterPartition(name(command.name), of: name(alter.relation), change, ifExists: alter.missing_ok != 0)
  }
}
