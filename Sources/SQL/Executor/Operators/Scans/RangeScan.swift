import FSAPI
import FSSQLStorage
import FSTables

/// Returns the rows of some ranges in batches, or their partial aggregates. It chooses again for each step how to get them:
///
/// | Way | When |
/// |---|---|
/// | A direct read of one block | The lane leads the shard, and has the pages |
/// | `ParallelScan` | Also, the range has filled a block, and the statement has moved to a worker |
/// | `ShardScan` | The direct read was declined, and the shards can run the program |
/// | A request for rows | Otherwise |
///
/// All ways return the same rows in the same order, and each can continue where another has stopped.
final class RangeScan {
  enum Step {
    case rows(DecodedRows)
    /// For a program with a grouping.
    case aggregates(ScanResult)
  }

  private enum State {
    case reading
    case parallel(ParallelScan)
    case shards(ShardScan)
  }

  private let decoder: BlockDecoder
  private let reader = RangeReader()
  private var state = State.reading
  /// What the shards may run instead of returning whole rows.
  private var program: ScanProgram?
  /// If set, the shards run this in its place. It drops further rows, which is not worth it for a direct read.
  var shardProgram: ScanProgram?
  /// Whether the program drops or groups rows, so that it is also run on the blocks that the session reads.
  private(set) var runsProgram = false
  private var blockBytesMax = Int.max
  private var seed: UInt64 = 0
  private let isReadToEnd: Bool
  /// The requests for whole batches that the shards have served in this run.
  private var resultsRead = 0
  /// The rows that have been read in this run, apart from those that a shard has dropped or aggregated.
  private(set) var rowsRead = 0
  /// See `beginReadingAhead`.
  private var readsAhead = false

  /// The rows of a request that only waits for the pages that are being read ahead.
  private static var waitingRowsMax: Int { 256 }

  init(_ decoder: BlockDecoder, isReadToEnd: Bool) {
    self.decoder = decoder
    self.isReadToEnd = isReadToEnd
  }

  /// Takes the ranges, of which there is at least one. There must be only one if there is a program.
  func begin(
    _ ranges: inout [KeyRange], program: ScanProgram?, _ validation: ReadValidation,
    _ environment: any ExecutionEnvironment
  ) {
    let storage = environment.storage
    reader.begin(&ranges, validation, storage)
    self.program = program
    guard let program, program.grouping != nil || program.instructions.contains(where: { $0.opcode.selectsRows }) else {
      return decoder.begin(usesKernels: environment.usesKernels)
    }
    runsProgram = true
    blockBytesMax = program.bytesPerRequest
    seed = storage.statementSnapshot?.rawValue ?? 0
    decoder.begin(usesKernels: true, program: program, seed: seed)
  }

  /// Prepares a scan without a program for reading all of a large range with little CPU time. The caller then calls `readAhead`
  /// regularly.
  ///
  /// A request copies whole rows several times, and a parallel scan has to start again after each missing page. This scan therefore has
  /// no helpers, and sends only small requests while its pages are being loaded.
  func beginReadingAhead() { readsAhead = true }

  /// Starts loading the next pages. Returns false unless that can help direct reads.
  @discardableResult func readAhead(_ storage: StorageTransaction) throws -> Bool {
    try readsAhead && reader.readAhead(storage)
  }

  /// Ends a run. The owner resets the decoder.
  func reset() {
    state = .reading
    reader.reset()
    program = nil
    if case .some = shardProgram { shardProgram = nil }
    runsProgram = false
    blockBytesMax = .max
    resultsRead = 0
    rowsRead = 0
  }

  var isFinished: Bool { reader.isFinished && !decoder.hasRows }

  /// Makes one step, which may yield nothing. Rows go into the empty vectors. The scan must not be finished.
  ///
  /// - Parameter rowsMax: The number of rows that are worth reading. The step may yield more, but at most a batch.
  func next(rowsMax: Int, into vectors: [Vector], _ environment: any ExecutionEnvironment) throws -> Step {
    if decoder.hasRows { return try decodeBlock(into: vectors) }
    switch state {
    case .parallel(let helpers): return try next(from: helpers, into: vectors, environment)
    case .shards(let shards): return try next(from: shards, rowsMax: rowsMax, into: vectors, environment)
    case .reading: break
    }
    let storage = environment.storage
    if reader.isInLongRange, rowsMax >= Batch.sizeMax, let helpers = try makeParallelScan(storage, environment) {
      state = .parallel(helpers)
      return try next(from: helpers, into: vectors, environment)
    }
    decoder.beginBlock()
    if try !reader.readDirectly(rowsMax: rowsMax, bytesMax: blockBytesMax, into: decoder.block, storage) {
      if let program {
        return try next(from: askShards(program, environment), rowsMax: rowsMax, into: vectors, environment)
      }
      let requested = try readAhead(storage) ? min(rowsMax, Self.waitingRowsMax) : rowsMax
      try reader.request(rowsMax: requested, into: decoder.block, storage)
    }
    guard decoder.hasRows else { return .rows(DecodedRows()) }
    environment.charge(work: decoder.work)
    rowsRead &+= decoder.block.count
    return try decodeBlock(into: vectors)
  }

  private var isGrouping: Bool { program?.grouping != nil }

  private func decodeBlock(into vectors: [Vector]) throws -> Step {
    isGrouping ? .aggregates(try decoder.aggregateRows()) : .rows(try decoder.decodeRows(into: vectors))
  }

  // MARK: Helpers

  private func makeParallelScan(_ storage: StorageTransaction, _ environment: any ExecutionEnvironment) throws
    -> ParallelScan?
  {
    guard !readsAhead, storage.session.local == nil, environment.usesKernels, let lane = storage.session.lane,
      let timestamp = try reader.directSnapshot(storage)
    else { return nil }
    let job = ParallelScan.Job(
      columns: decoder.columns, program: runsProgram ? program : nil, timestamp: timestamp, slot: storage.slot,
      seed: seed)
    return try ParallelScan(job, on: reader.current, lane, environment)
  }

  private func next(from helpers: ParallelScan, into vectors: [Vector], _ environment: any ExecutionEnvironment) throws
    -> Step
  {
    defer { rowsRead &+= helpers.takeRowsRead() }
    switch try helpers.next(environment) {
    case .batch(.rows(let decoded, let source)):
      for position in vectors.indices { vectors[position].swapContents(with: source[position]) }
      return .rows(decoded)
    case .batch(.aggregates(let result)): return .aggregates(result)
    case .batch(.failure(let error)): throw error
    case .ended(let rest):
      reader.advance(to: rest)
      state = .reading
      return .rows(DecodedRows())
    }
  }

  // MARK: Shards

  /// Adds the next read to the request of another scan.
  func offer(rowsMax: Int, to reads: ExtraReads, _ environment: any ExecutionEnvironment) {
    switch state {
    case .parallel: break
    case .shards(let shards): shards.offer(limit: rowsMax, resultsRead: resultsRead, to: reads)
    case .reading:
      // A range that is being read directly needs no request.
      guard !reader.isFinished, !reader.isInLongRange else { return }
      guard let program else { return reader.offer(rowsMax: rowsMax, to: reads) }
      askShards(program, environment).offer(limit: rowsMax, resultsRead: resultsRead, to: reads)
    }
  }

  private func askShards(_ program: ScanProgram, _ environment: any ExecutionEnvironment) -> ShardScan {
    let shards = ShardScan(
      shardProgram ?? program, on: reader.current, isReadToEnd: isReadToEnd, decoder.columns.layout, environment)
    state = .shards(shards)
    return shards
  }

  private func next(
    from shards: ShardScan, rowsMax: Int, into vectors: [Vector], _ environment: any ExecutionEnvironment
  )
    throws -> Step
  {
    let result = try shards.next(limit: rowsMax, resultsRead: resultsRead)
    if rowsMax >= Batch.sizeMax { resultsRead += 1 }
    // The rest may be read directly again, for example because the request has loaded the missing pages.
    if !shards.hasSeveralParts {
      reader.advance(to: shards.rest)
      state = .reading
    }
    environment.charge(work: result.byteCount / 16)
    rowsRead &+= result.rowCount
    return isGrouping ? .aggregates(result) : .rows(try decoder.decodeRows(of: result, into: vectors))
  }
}
