import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// INSERT with ON CONFLICT into a partitioned table. A unique key includes the partition key, so a row can conflict only within its
/// own leaf. Each run of consecutive rows for one leaf is passed to an `UpsertOperator` of that leaf.
final class PartitionUpsertOperator: ModifyOperator {
  /// Returns some rows of the routed batch.
  private final class Run: Operator {
    var rows = 0..<0
    private let batch: [Vector]

    init(of batch: [Vector], as columns: [ColumnID], _ context: ExecutionContext) {
      self.batch = batch
      super.init(filling: VectorSet(columns), context)
    }

    override func produce(wanted: Int) throws -> Int? {
      let part = rows.prefix(wanted)
      rows = rows.dropFirst(wanted)
      output.vectors.append(Rows(part), of: batch)
      return part.isEmpty ? nil : part.count
    }
  }

  private let modification: Modification
  private let conflict: Modification.OnConflict
  private let tree: PartitionTree
  private let values: ExpressionList
  private let router: PartitionRouter
  private let run: Run
  private let leaves: PartitionCache<Operator>
  /// The compiled plan keeps its compiler.
  private unowned let plans: PlanCompiler

  init(
    _ input: Operator, _ modification: Modification, _ conflict: Modification.OnConflict, _ tree: PartitionTree,
    _ plans: PlanCompiler
  ) throws {
    let values = try ExpressionList(modification.values ?? [], plans.expressions(for: input.output))
    self.modification = modification
    self.conflict = conflict
    self.tree = tree
    self.values = values
    self.plans = plans
    router = try PartitionRouter(tree, modification.rules, plans.context)
    run = Run(of: values.vectors, as: conflict.excluded, plans.context)
    leaves = PartitionCache(plans.context)
    try super.init(
      input, modification, output: VectorSet(modification.columns + modification.changeColumns.all + [tree.tableOID]))
  }

  override func readInput(wanted: Int) throws -> Int? { try input.next(context.callsVolatileRoutine ? 1 : wanted) }

  override func apply(count: Int) throws -> Int {
    output.vectors.removeValues()
    try values.evaluate(count: count)
    var rest = try (0..<count).map { try router.leaf(for: values.vectors.row($0)) }[...]
    if count > 1, modification.table.sharding.groupsPartitions {
      var seen: Set<OID> = []
      try context.environment.lock(partitions: rest.filter { seen.insert($0.oid).inserted }, .share)
    }
    var affected = 0
    while let table = rest.first {
      run.rows = rest.prefix { $0.oid == table.oid }.indices
      rest = rest.dropFirst(run.rows.count)
      affected += try writeRun(to: table)
    }
    return affected
  }

  private func writeRun(to table: TableDescriptor) throws -> Int {
    try context.environment.lock(partition: table, .share)
    let leaf = try leaves.value(for: table.oid) { try compile(table) }
    defer { leaf.close() }
    context.enter(leaf: table.oid, of: tree)
    try leaf.open()
    var affected = 0
    while let count = try leaf.next() {
      for (vector, column) in zip(output.vectors, tree.columns + modification.changeColumns.all) {
        vector.append(Rows(count: count), of: leaf.output.vector(of: column))
      }
      output.vectors.last?.append(.integer(table.oid), count: count)
      affected += count
    }
    return affected
  }

  private func compile(_ table: TableDescriptor) throws -> Operator {
    let own = try tree.upsert(into: table, for: modification, conflict, context.environment.planning)
    let leaf = try UpsertOperator(run, own, own.onConflict ?? conflict, plans)
    leaf.policies = try PolicyChecker(own.policyChecks, columns: own.columns, plans)
    leaf.writer.log = writer.log
    if let triggers { leaf.partitionedTable = (triggers, try PartitionColumns(table, of: modification.table)) }
    return leaf
  }

  override func release() {
    super.release()
    values.reset()
    output.vectors.reset()
  }
}
