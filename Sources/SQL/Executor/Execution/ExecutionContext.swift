import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// State that a part of a compiled plan keeps until the execution ends, however often its operator is closed and opened.
protocol ExecutionCache: AnyObject {
  func clear()
}

/// The state that all operators and expressions of a compiled plan share.
///
/// It is bound to a statement from `begin` to `end`. In between executions it holds no rows and no memory reservation, and refers
/// to no session.
package final class ExecutionContext: WriteContext, SortContext, CountedExecution {
  private var boundEnvironment: (any ExecutionEnvironment)?
  /// One value for each parameter.
  let parameters = Vector()
  /// Whether writes must stay invisible until the statement has ended.
  var holdsWrites = false
  /// Whether the order of evaluation is observable (`VolatileCalls`).
  package var runsRowByRow = false
  /// Whether a user's function has to see the rows that the statement has written before each call.
  var callsVolatileRoutine = false
  /// Whether it calls a stable routine, which may call a volatile one in turn.
  var callsStableRoutine = false
  /// See `StatementPlan.hidesRows`. A context without a plan cannot know, and so counts no rows.
  package internal(set) var hidesRows = true
  /// Whether a stable call with the same arguments has the same result for all rows (`evaluate_stable_once`).
  var sharesStableResults = false
  /// See `Execution.returnRowsBeforeErrors`.
  var defersErrors = false
  /// See `StatementPlan.leafBinding`.
  var leafBinding: LeafBinding?
  /// The keys of the rows that the statement has changed, if it could reach them again.
  var changedKeys: Set<[UInt8]> = []
  /// The colocation group that the execution has last read or written.
  private var group: TableID?
  private var writeSet: WriteSet?
  private var isWriting = false
  private var largeValueWriter: LargeValueWriter?
  var modifiedTables = ModifiedTables()
  /// The rows that have been changed since `flushWrites` by writers that can sort their index entries, and those entries.
  private var changedRowCount = 0
  private var sortedIndexWrites: SortedIndexWrites?
  /// Nil until a trigger fires.
  private var triggerQueue: TriggerQueue?

  /// The columns that subqueries and lateral items take from enclosing queries. Iterated only to clear them.
  private var outerValues: [ColumnID: OuterValue] = [:]
  /// Whether any of those has a value, so that scans are likely to be repeated.
  private(set) var hasOuterValues = false

  /// The rows of the previous round of each recursive query. Never iterated.
  var workTables: [ColumnID: RowStore] = [:]
  /// The rows of small tables that a subquery scans repeatedly, by their operators. Two plans for one scan can differ in
  /// their order and their columns. Never iterated.
  var smallTables: [ObjectIdentifier: Batch] = [:]
  /// The memory of the results of correlated subqueries that are kept for reuse.
  var subqueryResultBytes = 0
  private var caches: [any ExecutionCache] = []
  /// Pays for `smallTables` and `changedKeys`.
  private var cacheMemory: MemoryReservation?

  /// Pays for large intermediate values until the outermost expression has been evaluated.
  private var scratch: MemoryReservation?
  private var evaluationDepth = 0
  /// The size of all large values that expressions have computed. It wraps around, and only its differences have a meaning.
  private(set) var largeValueBytes = 0
  /// Created by the execution's first kernel.
  private var kernelRunner: KernelRunner?
  /// A copy, because expressions compare each batch with it.
  private let kernelRowsMin = SQLLimits.kernelRowsMin

  /// An estimate of the memory of everything that has been compiled for this context, in bytes.
  var compiledBytes = 0
  /// The memory of all `PartitionCache`s, which grow while the plan runs, in bytes.
  var partitionBytes = 0
  /// The size of the largest constant in the compiled expressions.
  var constantBytesMax = 0

  /// Creates a context that is not bound yet.
  package init() {}

  package convenience init(_ environment: any ExecutionEnvironment, parameters: [Datum]) {
    self.init()
    begin(environment, parameters: parameters)
  }

  var environment: any ExecutionEnvironment {
    guard let boundEnvironment else { preconditionFailure("a context is used between begin and end") }
    return boundEnvironment
  }

  package var storageEnvironment: any StorageEnvironment { environment }

  /// Binds the context to a statement.
  package func begin(_ environment: any ExecutionEnvironment, parameters values: [Datum]) {
    precondition(boundEnvironment == nil, "a context serves one execution at a time")
    boundEnvironment = environment
    parameters.append(contentsOf: values)
    if constantBytesMax > SQLLimits.smallValueBytes { environment.noteValue(bytes: constantBytesMax) }
  }

  /// Forgets the statement, and discards the writes that have not been flushed.
  package func end() {
    clearCaches()
    parameters.reset()
    if isWriting { writeSet?.end() }
    isWriting = false
    defersErrors = false
    group = nil
    largeValueWriter = nil
    if triggerQueue != nil { triggerQueue = nil }
    boundEnvironment = nil
  }

  /// Releases what was kept in order to compute further rows. A cursor can keep the context long after its last row was computed.
  func clearCaches() {
    while let cache = caches.popLast() { cache.clear() }
    if changedRowCount > 0 {
      changedRowCount = 0
      sortedIndexWrites = nil
    }
    if hasOuterValues {
      for value in outerValues.values { value.vector.removeAll() }
      hasOuterValues = false
      workTables = [:]
    }
    if cacheMemory != nil {
      smallTables = [:]
      changedKeys = []
      cacheMemory = nil
    }
    subqueryResultBytes = 0
    scratch = nil
    if kernelRunner != nil { kernelRunner = nil }
  }

  /// Notes a table whose rows the execution uses.
  @inline(__always) func noteUse(of layout: TableLayout) {
    guard let other = layout.group else { return }
    environment.noteUse(of: layout.stored.id, inGroup: other)
    if let group, group != other { environment.noteCrossedGroups() }
    group = other
  }

  // MARK: - Kernels

  /// The setting `enable_kernels`. It must be read while a plan runs, because sessions share compiled plans.
  var usesKernels: Bool { environment.usesKernels }

  /// Whether a batch of this size should be typed.
  @inline(__always) package func usesKernels(rows: Int) -> Bool { rows >= kernelRowsMin && usesKernels }

  /// Replaces the values of a vector with `count` integers.
  @inline(__always) func assignIntegers(to vector: Vector, count: Int, _ integer: (Int) -> Int) {
    if usesKernels(rows: count) {
      let words = vector.beginTyped(.integer).extend(by: count)
      for row in 0..<count { words[row] = Int64(integer(row)) }
    } else {
      vector.removeAll()
      for row in 0..<count { vector.append(.int(Int64(integer(row)))) }
    }
  }

  var kernels: KernelRunner {
    let runner = kernelRunner ?? KernelRunner()
    kernelRunner = runner
    return runner
  }

  // MARK: - Writes

  /// The statement's locks and writes. The first use binds them to the statement.
  package var writes: WriteSet {
    if isWriting, let writeSet { return writeSet }
    let writes = writeSet ?? WriteSet()
    writes.begin(environment)
    writeSet = writes
    isWriting = true
    return writes
  }

  /// The statement's writer of large values. It is created by the first use.
  package var largeValues: LargeValueWriter {
    let writer = largeValueWriter ?? LargeValueWriter(environment)
    largeValueWriter = writer
    return writer
  }

  /// Makes all writes so far visible to the transaction's reads. Throws 23505 if a sorted index entry is a duplicate.
  package func flushWrites() throws {
    try flushRows()
    guard changedRowCount > 0 else { return }
    changedRowCount = 0
    try sortedIndexWrites.take()?.finish()
  }

  /// Bounds the memory of the writes after a batch of a modification. Unlike `flushWrites`, it may keep index entries back.
  func endBatch() throws {
    if !holdsWrites { try flushRows() }
    if changedRowCount > 0 { try sortedIndexWrites?.limitMemory(maySend: !holdsWrites) }
  }

  @inline(__always) private func flushRows() throws {
    if isWriting { try writeSet?.flush() }
    try largeValueWriter?.flush()
  }

  /// Counts a batch of changed rows. Returns the collector for their index entries, or nil if those are written with the rows.
  @inline(__always) func sortedIndexWrites(forChanges count: Int) -> SortedIndexWrites? {
    changedRowCount += count
    return changedRowCount > 1 ? chooseSortedIndexWrites(forChanges: count) : nil
  }

  @inline(never) private func chooseSortedIndexWrites(forChanges count: Int) -> SortedIndexWrites? {
    guard !callsVolatileRoutine, !callsStableRoutine, !modifiedTables.overlap else { return nil }
    let isLarge = SortedIndexWrites.isWorthwhile(rowCount: changedRowCount, batchCount: count, environment)
    if isLarge, sortedIndexWrites == nil { sortedIndexWrites = SortedIndexWrites(self) }
    return sortedIndexWrites
  }

  func openTriggerQueue() -> TriggerQueue {
    let queue = triggerQueue ?? environment.makeTriggerQueue()
    triggerQueue = queue
    return queue
  }

  /// Handles the foreign keys and the AFTER triggers, once all writes have been flushed.
  package func finishWrites() throws { try environment.finishWrites(firing: triggerQueue.take()) }

  // MARK: - Outer values

  /// Returns the place of a column of an enclosing query. All compiled expressions that use the column share it.
  func outerValue(of column: ColumnID) -> OuterValue {
    if let existing = outerValues[column] { return existing }
    let value = OuterValue()
    outerValues[column] = value
    return value
  }

  func assign(_ value: Datum, to outer: OuterValue) {
    outer.vector.assign(value)
    hasOuterValues = true
  }

  /// Gives `tableoid` its value in the expressions that are compiled for a row of the table alone: policies and ON CONFLICT. They
  /// read it like a column of an enclosing query.
  func enter(leaf: OID, of tree: PartitionTree) {
    assign(.integer(leaf), to: outerValue(of: tree.tableOID))
  }

  // MARK: - Memory

  /// Arranges for a cache to be cleared when the execution ends.
  func register(_ cache: any ExecutionCache) { caches.append(cache) }

  /// Charges an addition to `smallTables` or `changedKeys`, before it is made. Throws 53200.
  func chargeCache(bytes: Int) throws { try reservation(&cacheMemory).add(bytes) }

  /// Returns the reservation in `place`, and creates it there if there is none.
  package func reservation(_ place: inout MemoryReservation?) -> MemoryReservation {
    let reservation = place ?? MemoryReservation(environment.memory)
    place = reservation
    return reservation
  }

  /// Charges a value that an expression has computed, if it is large. Throws 53200 or 54000.
  @inline(__always) func count(_ value: Datum) throws { if !value.isScalar { try count(bytes: value.byteCount) } }

  private func count(bytes: Int) throws {
    guard bytes > SQLLimits.smallValueBytes else { return }
    environment.noteValue(bytes: bytes)
    try environment.checkInterrupt()
    try SQLLimits.checkMemory(bytes)
    environment.memory.releaseTransient()
    try reservation(&scratch).add(bytes)
    largeValueBytes &+= bytes
  }

  /// Evaluates expressions whose large values count against the memory together.
  @inline(__always) func evaluating<Result>(_ body: () throws -> Result) rethrows -> Result {
    evaluationDepth += 1
    defer {
      evaluationDepth -= 1
      releaseScratch()
    }
    return try body()
  }

  /// Runs the operators of a subquery. They release their own intermediate values after each batch, and leave those of the enclosing
  /// expression charged.
  @inline(__always) func runningSubquery<Result>(_ body: () throws -> Result) rethrows -> Result {
    let enclosingScratch = scratch.take()
    let enclosingDepth = exchange(&evaluationDepth, with: 0)
    defer {
      scratch = enclosingScratch
      evaluationDepth = enclosingDepth
    }
    return try body()
  }

  /// Stops paying for intermediate values, unless an enclosing expression still has some.
  @inline(__always) func releaseScratch() { if evaluationDepth == 0 { scratch?.releaseAll() } }
}
