import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// INSERT and COPY FROM into a partitioned table.
///
/// Rows go through a `RowWriter`. In a large statement, consecutive batches that belong to one leaf form an `InsertLoad` instead.
final class PartitionInsertOperator: ModifyOperator {
  private let modification: Modification
  private let values: ExpressionList
  /// The new rows, followed by the OIDs of their leaves.
  private let rows: VectorSet
  /// Set for COPY.
  private let source: (any FieldSource)?
  private let router: PartitionRouter
  private lazy var rowWriter = RowWriter(modification, router: router, self)
  private var load: (leaf: OID, writer: InsertLoad)?
  private var rowCount = 0

  /// A smaller batch does not begin a load.
  private static let loadedRowsMin = 128

  init(
    _ input: Operator, _ modification: Modification, _ tree: PartitionTree, source: (any FieldSource)?,
    _ plans: PlanCompiler
  )
    throws
  {
    let rows = VectorSet(modification.columns + [tree.tableOID])
    self.modification = modification
    self.rows = rows
    self.source = source
    values = try ExpressionList(modification.values ?? [], plans.expressions(for: input.output))
    router = try PartitionRouter(tree, modification.rules, plans.context)
    try super.init(input, modification, output: rows)
  }

  override func readInput(wanted: Int) throws -> Int? {
    let count = try input.next(context.callsVolatileRoutine ? 1 : wanted)
    if count == nil { try load.take()?.writer.finish() }
    return count
  }

  override func apply(count: Int) throws -> Int {
    rows.vectors.removeValues()
    try values.evaluate(count: count)
    rowCount += count
    let leaf = try loadableLeaf(count: count)
    if leaf?.table.oid != load?.leaf { try load.take()?.writer.finish() }
    guard let leaf else { return try insertRows(count: count) }
    let writer = try load?.writer ?? InsertLoad(leaf, rows: rows, source: source, context)
    load = (leaf.table.oid, writer)
    for (vector, value) in zip(rows.vectors, values.vectors) { vector.append(Rows(count: count), of: value) }
    rows.vectors.last?.append(.integer(leaf.table.oid), count: count)
    try writer.write(count: count, failure: nil)
    return count
  }

  /// Returns the rules of the leaf that gets the whole batch, if the batch can be part of a load.
  private func loadableLeaf(count: Int) throws -> TableRules? {
    guard count >= Self.loadedRowsMin || load != nil, rowCount >= context.environment.loadSettings.rowsMin,
      !context.holdsWrites, !context.callsVolatileRoutine, triggers == nil, policies == nil
    else { return nil }
    var only: OID?
    for row in 0..<count {
      do {
        let oid = try router.leaf(for: values.vectors.row(row)).oid
        guard oid == only ?? oid else { return nil }
        only = oid
      } catch let error as SQLError where error.concernsRow && !error.requiresRollback { return nil }
    }
    return try only.flatMap(rowWriter.rulesForLoad)
  }

  /// Returns the leaves of a batch, up to the first row that has none.
  private func leaves(ofRows count: Int) throws -> [OID] {
    var leaves: [OID] = []
    do {
      for row in 0..<count { leaves.append(try router.leaf(for: values.vectors.row(row)).oid) }
    } catch let error as SQLError where error.concernsRow && !error.requiresRollback {
      // The row fails again in its turn.
    }
    return leaves
  }

  private func insertRows(count: Int) throws -> Int {
    if count > 1, rowWriter.opensLeavesTogether { try rowWriter.lock(leaves: leaves(ofRows: count)) }
    var inserted = 0
    do {
      try rowWriter.writeBatch(count: count) { row in
        guard let (new, leaf) = try rowWriter.insert(values.vectors.row(row)) else { return }
        rows.append(row: new + [.integer(leaf)])
        inserted += 1
      }
    } catch let error as SQLError where error.concernsRow {
      guard let source else { throw error }
      let origin = source.batch.origins[rowWriter.currentRow]
      throw source.locator.locate(error, line: origin.line, text: error.state == .uniqueViolation ? nil : origin.text)
    }
    return inserted
  }

  override func release() {
    super.release()
    rowWriter.reset()
    values.reset()
    rows.vectors.reset()
    load = nil
    rowCount = 0
  }
}
