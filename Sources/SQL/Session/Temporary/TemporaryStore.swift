import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Stands between a session and its node, and executes the calls for temporary rows itself.
///
///     StorageTransaction ─► request ─► calls for other keys ────► the node
///                                      calls for temporary keys ─► `TemporaryRows`
///                                      savepoints and commands ──► both
///
/// No other session can reach these rows, so a lock only reads, and every snapshot is the latest state. A direct read or lock of a
/// temporary key is declined by the node, because no shard owns it, and so arrives here as a request.
///
/// Invariant: the calls of a request take effect in order, and none does after one has failed.
final class TemporaryStore {
  private unowned(unsafe) let node: NodeClient
  private let statements: StatementStack
  private(set) var rows: TemporaryRows
  private var committed: TemporaryRows
  /// Lacks the savepoints that are older than this object. The store was empty at those.
  private var savepoints: [(name: String, rows: TemporaryRows, memory: MemoryReservation?)] = []
  /// What each statement reads that must not see later writes.
  private var commands: [(number: CommandNumber, rows: TemporaryRows)] = []
  /// The rows of the sequences' counters, which no rollback restores. Iterated only where the order does not matter.
  private var counters: [OID: [UInt8]] = [:]
  /// Those that `awaitRuns` has not reported yet.
  private var duplicates: [RunDuplicate] = []
  /// Changes whenever `rows.catalog` may have.
  private(set) var catalogGeneration = 0
  /// Why the last request has failed here. Its reply says `cancelled`.
  private(set) var failure: SQLError?

  /// The memory for rows, unless `work_mem` is less. A lower limit than the minimum would make too many files.
  private static let bufferBytes = (min: 256 << 10, max: 8 << 20)
  private static let rowWork = 16
  /// About what the first write after a savepoint copies.
  private static let savepointBytes = 16 << 10

  init(_ node: NodeClient, _ statements: StatementStack) {
    self.node = node
    self.statements = statements
    rows = TemporaryRows(node.memory)
    committed = rows
  }

  // MARK: - Transactions

  func rollBack() { restore(committed) }

  /// Removes some stored tables and counters. The remaining rows become the state to which the next transaction can roll back.
  func commit(removing isRemoved: (OID) -> Bool) {
    savepoints = []
    commands = []
    rows.settle { isRemoved($0.rawValue) }
    counters = counters.filter { !isRemoved($0.key) }
    committed = rows
  }

  private func restore(_ earlier: TemporaryRows) {
    if earlier.catalogWriteCount != rows.catalogWriteCount { catalogGeneration += 1 }
    rows = earlier
    duplicates = []
  }

  // MARK: - Requests

  func execute(_ request: SessionRequest) -> SessionReply {
    failure = nil
    var reply = SessionReply(
      results: [], failure: nil, directory: node.directory, oldestSnapshot: node.oldestSnapshot)
    var rest = request.calls[...]
    while let call = rest.first, reply.failure == nil {
      let shared = rest.prefix { !$0.hasTemporaryKey }
      rest = rest.dropFirst(max(shared.count, 1))
      guard shared.isEmpty else {
        let results = forward(Array(shared), of: request, &reply)
        reply.results += request.slot == .main ? zip(shared, results).map(follow) : results
        continue
      }
      let others = call.withoutTemporaryKeys.flatMap { forward([$0], of: request, &reply).first }
      guard reply.failure == nil else { break }
      do { reply.results.append(try execute(call, in: call.usesSnapshot ? request.command : 0, others: others)) } catch
      {
        failure = SQLError(error)
        reply.failure = .cancelled
      }
    }
    return reply
  }

  /// Sends calls to the node, and returns the results of those that succeed. The rest of the node's reply goes to `reply`.
  private func forward(_ calls: [SessionCall], of request: SessionRequest, _ reply: inout SessionReply)
    -> [SessionResult]
  {
    var part = request
    part.calls = calls
    let earlier = exchange(&reply, with: node.host.execute(part))
    reply.shards.formUnion(earlier.shards)
    return exchange(&reply.results, with: earlier.results)
  }

  /// Does this store's part of a call that the node has executed, and returns the combined result.
  private func follow(_ call: SessionCall, _ result: SessionResult) -> SessionResult {
    func position(of name: String) -> Int? { savepoints.lastIndex { Name($0.name) == Name(name) } }
    switch (call, result) {
    case (.savepoint(let name), _): savepoints.append((name, rows, nil))
    case (.setCommands(let numbers), _):
      let known = commands
      commands = numbers.map { number in known.first { $0.number == number } ?? (number, rows) }
    case (.release(let name), _): savepoints.removeSubrange((position(of: name) ?? 0)...)
    case (.rollBackTo(let name), _):
      savepoints.removeSubrange((position(of: name).map { $0 + 1 } ?? 0)...)
      restore(savepoints.last?.rows ?? committed)
    case (_, .runs(var progress)) where !duplicates.isEmpty:
      let end = progress.firstUnfinished ?? .max
      progress.duplicates += duplicates.filter { $0.run < end }
      progress.duplicates.sort { $0.run < $1.run }
      duplicates.removeAll { $0.run < end }
      return .runs(progress)
    default: break
    }
    return result
  }

  /// `others` is the node's result for those keys of the call that are not temporary.
  private func execute(_ call: SessionCall, in command: CommandNumber, others: SessionResult?) throws -> SessionResult {
    let earlier = commands.first { $0.number == command }?.rows
    switch call {
    case .get(let keys), .lock(let keys, _):
      return .rows(try read(keys, in: earlier, others: others?.rows ?? []) { $0 })
    case .inspect(let keys, _), .getLatest(let keys):
      let states = try read(keys, in: earlier, others: others?.states ?? []) {
        RowState(version: nil, storedBytes: 0, row: $0, isOwn: true)
      }
      return .states(states)
    case .scan(let range, let limit, _):
      let page = try (earlier ?? rows).scan(range, limit: limit)
      node.charge(work: Self.rowWork + 4 * page.rows.count)
      return .page(page.rows, rest: page.rest)
    case .scanRanges(let ranges, let limit, _):
      let scanned = try ScannedRanges(ranges, limit: limit) { range, limit in
        let page = try (earlier ?? rows).scan(range, limit: limit)
        node.charge(work: Self.rowWork + 4 * page.rows.count)
        return (page.rows, page.rest)
      }
      return .pages(scanned)
    case .write(let changes):
      for change in changes where isTemporary(change.key) { try write(change.key, change.row) }
    case .stage(let runs, let firstNumber):
      for (offset, run) in runs.enumerated() { try write(run, number: firstNumber + offset) }
    case .sequence(let key, let operation): return .sequence(try execute(operation, onCounter: key))
    // These only wait for other sessions, or check what they have done.
    case .expect, .awaitHolders: break
    default: preconditionFailure("no other call has a temporary key")
    }
    return .done
  }

  // MARK: - Rows

  private func read<Row>(_ keys: [[UInt8]], in earlier: TemporaryRows?, others: [Row], as convert: ([UInt8]?) -> Row)
    throws -> [Row]
  {
    var others = others[...]
    let memory = MemoryReservation(node.memory)
    return try keys.map { key in
      guard isTemporary(key) else { return others.removeFirst() }
      let row = try row(key, in: earlier)
      try memory.add(row?.count ?? 0)
      return convert(row)
    }
  }

  private func counter(of key: [UInt8]) -> OID? {
    guard StateKey.table(of: key) == .temporaryCatalog,
      case .counter(let id)? = CatalogKey(encoded: key.dropFirst(StateKey.rowPrefixBytes))
    else { return nil }
    return id
  }

  private func row(_ key: [UInt8], in earlier: TemporaryRows? = nil) throws -> [UInt8]? {
    node.charge(work: Self.rowWork)
    guard let id = counter(of: key) else { return try (earlier ?? rows).row(key) }
    return counters[id]
  }

  private func write(_ key: [UInt8], _ row: [UInt8]?) throws {
    node.charge(work: Self.rowWork)
    if let id = counter(of: key) {
      counters[id] = row
      return
    }
    if let last = savepoints.indices.last, savepoints[last].memory == nil {
      savepoints[last].memory = try MemoryReservation(node.memory, bytes: Self.savepointBytes)
    }
    try rows.write(key, row)
    // Dropping a table must work while there is no space for files.
    guard StateKey.table(of: key) != .temporaryCatalog else { return catalogGeneration += 1 }
    let statement = statements.current
    do {
      try rows.limitMemory(to: min(max(statement.spillBytes, Self.bufferBytes.min), Self.bufferBytes.max), statement)
    } catch let error as SQLError where error.state == .queryCanceled {
      // The write may belong to an earlier statement, and has succeeded. The current one stops at its next check.
    }
  }

  private func write(_ run: SortedRun, number: Int) throws {
    var entries: [(kind: SortedRun.Kind, key: [UInt8], row: [UInt8])] = []
    run.countWhile { entry in
      entries.append((entry.kind, Array(entry.key), Array(entry.row)))
      return true
    }
    for (position, entry) in entries.enumerated() {
      if entry.kind == .insert, try row(entry.key) != nil {
        duplicates.append(RunDuplicate(run: number, position: position))
      } else {
        try write(entry.key, entry.kind == .delete ? nil : entry.row)
      }
    }
  }

  private func execute(_ operation: SequenceOperation, onCounter key: [UInt8]) throws -> SequenceValues {
    let counter = try row(key).flatMap(SequenceCounter.init(row:))
    guard case .take(let rule, let count) = operation, let taken = rule.advance(counter, by: count) else {
      return SequenceValues(after: counter, count: 0)
    }
    try write(key, taken.counter.row)
    return SequenceValues(after: counter, count: taken.count)
  }
}

private func isTemporary(_ key: [UInt8]) -> Bool {
  key.count >= StateKey.rowPrefixBytes && key[0] == StateKey.rowKind && StateKey.table(of: key).isTemporary
}

extension SessionCall {
  /// The runs of one call belong to one table and its indexes.
  fileprivate var hasTemporaryKey: Bool {
    switch self {
    case .get(let keys), .lock(let keys, _), .inspect(let keys, _), .getLatest(let keys):
      keys.contains(where: isTemporary)
    case .expect(let key, _, _), .awaitHolders(let key, _), .sequence(let key, _): isTemporary(key)
    case .scan(let range, _, _): isTemporary(range.lower)
    case .scanRanges(let ranges, _, _): isTemporary(ranges[0].lower)
    case .write(let changes): changes.contains { isTemporary($0.key) }
    case .stage(let runs, _): runs.contains { !$0.isEmpty && $0.table.isTemporary }
    default: false
    }
  }

  /// The node's part of a call that has a temporary key. Nil if there is none.
  fileprivate var withoutTemporaryKeys: SessionCall? {
    func others(_ keys: [[UInt8]]) -> [[UInt8]]? {
      keys.allSatisfy(isTemporary) ? nil : keys.filter { !isTemporary($0) }
    }
    switch self {
    case .get(let keys): return others(keys).map { .get($0) }
    case .getLatest(let keys): return others(keys).map { .getLatest($0) }
    case .lock(let keys, let lock): return others(keys).map { .lock($0, lock) }
    case .inspect(let keys, let read): return others(keys).map { .inspect($0, read) }
    case .write(let changes):
      let others = changes.filter { !isTemporary($0.key) }
      return others.isEmpty ? nil : .write(others)
    default: return nil
    }
  }
}
