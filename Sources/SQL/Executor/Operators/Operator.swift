import FSSQLStorage
import FSSQLTypes
import FSVectors

/// A node of a compiled plan, from which rows are pulled a batch at a time. Each subclass implements one algorithm.
///
///                 open            produces more rows than were wanted
///     closed ───────────► open ─────────────────────────────────────► draining
///        ▲                 │ ▲                                           │
///        └─────────────────┘ └───────────────────────────────────────────┘
///     close, or the last row            the surplus has been returned
///
/// An operator is created once, and is opened for each run: for each execution of its plan, and within one execution for each row
/// of a correlated subquery or a lateral join, and for each round of a recursion. `close` works in every state, also after an
/// error. A closed operator holds no rows, memory reservations or files.
///
/// `next` leaves its rows in `output`, where they stay until the next call. The consumer may move, overwrite or remove them. An
/// operator that only drops rows or adds columns therefore works in its input's vectors, and passes them on.
///
/// A consumer says how many rows it wants and gets no more. Operators pass that number on, so that a LIMIT keeps later rows from
/// being computed or locked.
class Operator {
  private enum State {
    case closed
    case open
    /// These rows of `surplus` have yet to be returned.
    case draining(Range<Int>)
  }

  let context: ExecutionContext
  /// A consumer may have renamed the columns, so the operator itself can rely only on the vectors.
  private(set) var output: VectorSet
  /// The vectors of `output` if this operator fills them, or none if it passes on those of its input.
  private let ownVectors: [Vector]
  private var state = State.closed
  /// Created when the operator first produces more rows than are wanted.
  private var surplus: VectorSet?

  /// Estimates of the memory of an operator and of each of its columns, in bytes.
  private static let operatorBytes = 512
  private static let columnBytes = 256

  /// Creates an operator that appends its rows to `output`, which is empty before each call of `produce`.
  init(filling output: VectorSet, _ context: ExecutionContext) {
    self.output = output
    self.context = context
    ownVectors = output.vectors
    context.compiledBytes += Self.operatorBytes + output.vectors.count * Self.columnBytes
  }

  /// Creates an operator whose `output` is filled by its input, or by an `ExpressionList`.
  init(passingOn output: VectorSet, _ context: ExecutionContext) {
    self.output = output
    self.context = context
    ownVectors = []
    context.compiledBytes += Self.operatorBytes + output.columns.count * MemoryLayout<Int>.stride * 3
  }

  /// Changes the columns that the output's vectors stand for. No consumer may have been compiled yet.
  final func rename(to renamed: VectorSet) {
    precondition(renamed.vectors.count == output.vectors.count, "renaming keeps the vectors")
    output = renamed
  }

  // MARK: For consumers

  /// Announces, before each `open`, that only the first rows of the run matter. Any further row may then be missing or misplaced.
  /// An operator passes this on if it returns the rows of its input one for one, so that a sort below keeps only those rows.
  func expect(_ limit: RowSorter.Limit) {}

  /// Starts a run from the first row. Nothing is read until rows are pulled.
  final func open() throws {
    close()
    try StackGuard.check()
    state = .open
    try start()
  }

  /// Puts between 1 and `wanted` rows into `output`, and returns their number. Returns nil at the end, and closes the operator.
  final func next(_ wanted: Int = Batch.sizeMax) throws -> Int? {
    switch state {
    case .closed: return nil
    case .draining(let rows):
      try context.environment.checkInterrupt()
      return drain(rows, wanted: wanted)
    case .open: try StackGuard.check()
    }
    let environment = context.environment
    while true {
      try environment.checkInterrupt()
      ownVectors.removeValues()
      guard let count = try produce(wanted: wanted) else {
        close()
        return nil
      }
      if count > 1 { environment.charge(work: count * max(1, ownVectors.count)) }
      if count > wanted { return keepSurplus(count: count, wanted: wanted) }
      if count > 0 { return count }
    }
  }

  /// Lets the scans below add their next reads to another scan's request (`FanOut`). It changes no output. `wanted` is what the
  /// consumer expects to pass to `next`.
  final func offerReads(to reads: ExtraReads, wanted: Int) throws {
    if case .closed = state { return }
    guard !reads.isFull else { return }
    try StackGuard.check()
    try addReads(to: reads, wanted: wanted)
  }

  /// Ends the run.
  final func close() {
    if case .closed = state { return }
    state = .closed
    release()
    ownVectors.reset()
    guard let surplus else { return }
    surplus.vectors.reset()
    output.vectors.reset()
  }

  @inline(never) private func keepSurplus(count: Int, wanted: Int) -> Int {
    let surplus = surplus ?? output.withNewVectors()
    self.surplus = surplus
    for (target, source) in zip(surplus.vectors, output.vectors) { target.swapContents(with: source) }
    return drain(0..<count, wanted: wanted)
  }

  @inline(never) private func drain(_ rows: Range<Int>, wanted: Int) -> Int {
    guard let surplus else { preconditionFailure("an operator that is draining has a surplus") }
    let part = rows.prefix(wanted)
    output.vectors.removeValues()
    output.take(Rows(part), from: surplus)
    if part.upperBound < rows.upperBound {
      state = .draining(part.upperBound..<rows.upperBound)
    } else {
      state = .open
      surplus.vectors.reset()
    }
    return part.count
  }

  // MARK: For subclasses

  /// Prepares a run, and opens the inputs that every run needs.
  func start() throws {}

  /// Puts any number of rows into `output`, and returns that number, or nil at the end. After 0 it is called again.
  func produce(wanted: Int) throws -> Int? { preconditionFailure("a subclass produces the rows") }

  /// Implements `offerReads`. The operator may be in the middle of `produce`, waiting for an input.
  func addReads(to reads: ExtraReads, wanted: Int) throws {}

  /// For the root of a `FanOut`: false if the inputs that come next are all in one shard.
  var readsSeveralShards: Bool { true }

  /// Closes the inputs, and returns to the state after `init`. `start` or `produce` may have thrown at any point.
  func release() {}
}

/// An operator with one input, which is open for as long as the operator is.
class UnaryOperator: Operator {
  let input: Operator

  init(_ input: Operator, filling output: VectorSet) {
    self.input = input
    super.init(filling: output, input.context)
  }

  init(_ input: Operator, passingOn output: VectorSet) {
    self.input = input
    super.init(passingOn: output, input.context)
  }

  override func start() throws { try input.open() }
  override func addReads(to reads: ExtraReads, wanted: Int) throws { try input.offerReads(to: reads, wanted: wanted) }
  override func release() { input.close() }
}
