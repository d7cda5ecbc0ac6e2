import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// The part that INSERT, UPDATE and DELETE have in common. It applies the modification to each batch of the input, and returns the
/// affected rows for RETURNING.
///
/// The writes of a batch are flushed at its end, unless the rest of the statement must not see them. The index entries of a large
/// UPDATE, DELETE or MERGE follow later (`SortedIndexWrites`).
class ModifyOperator: UnaryOperator {
  let writer: TableWriter
  let constraints: ConstraintChecker
  let triggers: TriggerRunner?
  /// Set by the compiler if row-level security restricts the new rows.
  final var policies: PolicyChecker?
  /// Whether the input could see the statement's writes, and whether it can name a row more than once.
  private let mayReadWrites: Bool
  private let mayRepeatRows: Bool
  /// The changes of the current batch.
  var changes: [TableWriter.Change] = []

  /// `unchanged` has the positions of the columns that keep their values in an UPDATE.
  init(_ input: Operator, _ modification: Modification, unchanged: [Int] = [], output: VectorSet) throws {
    writer = try TableWriter(
      unopened: modification.rules, unchanged: unchanged, sorting: SortedIndexWrites.Scope(modification), input.context)
    constraints = ConstraintChecker(modification.rules, Evaluator(input.context))
    triggers = try modification.triggers.map { try TriggerRunner($0, input.context) }
    mayReadWrites = modification.buffersInput && !modification.isIntercepted
    mayRepeatRows = modification.mayRepeatRows
    super.init(input, passingOn: output)
    triggers?.partition = constraints.partition
  }

  /// Applies the modification to the input's `count` rows. Leaves the affected rows in the output, and returns their number.
  func apply(count: Int) throws -> Int { preconditionFailure("a subclass applies the modification") }

  /// Returns the number of rows in the input's next batch, or nil at its end.
  func readInput(wanted: Int) throws -> Int? { try input.next(wanted) }

  override func start() throws {
    try super.start()
    try writer.open()
    // Reading the input first would evaluate it out of turn. Holding the writes back hides them from it just as well.
    if context.runsRowByRow, mayReadWrites, !context.environment.storage.hasCommand { context.holdsWrites = true }
  }

  final override func produce(wanted: Int) throws -> Int? {
    guard let count = try readInput(wanted: context.runsRowByRow ? wanted : Batch.sizeMax) else { return nil }
    let affected = try apply(count: count)
    try context.endBatch()
    return affected
  }

  /// Checks the constraints for the new rows in `changes`, and writes the changes.
  final func applyChanges() throws {
    defer { changes.recycle() }
    try policies?.check(changes)
    try writer.apply(changes, checking: constraints)
    try triggers?.record(changes)
  }

  /// Throws 27000 if a locked row differs from the scan's version because of a function or a trigger that the statement has called.
  @inline(never) final func checkUnchangedByRoutines(_ key: [UInt8], scanned: [UInt8], locked: [UInt8]?) throws {
    let storage = context.environment.storage
    guard storage.hasCommand, locked != scanned, !context.changedKeys.contains(key) else { return }
    // The snapshot excludes the changes of other transactions.
    if try storage.seeingAllWrites({ try storage.get([key]) })[0] != scanned { throw SQLError.changedByNestedStatement }
  }

  /// Notes a row as changed, and returns false if the statement has already changed it.
  final func claim(_ key: [UInt8]) throws -> Bool {
    guard claimsRows else { return true }
    try context.chargeCache(bytes: key.count + 64)
    return context.changedKeys.insert(key).inserted
  }

  /// Whether the statement could reach a row again that it has changed.
  final var claimsRows: Bool { mayRepeatRows || context.holdsWrites }

  override func release() {
    super.release()
    changes.recycle()
  }
}
