import FSAPI
import FSPrimitives
import FSTables

/// Consecutive calls of a session that lock rows or read their latest versions, as one list of locks. It takes one round trip unless it
/// has to wait (Docs/Internals/Locks.md).
///
/// Each shard grants the locks in the order of the calls, and then reads all its rows. The results are those of separate calls, except
/// that the locks after an `expect` that fails may already have been taken.
struct LockGroup {
  /// `StatementRunner` determines which of them are held.
  private(set) var rows: [LockRequest.Row] = []
  /// The timeout of one of the locks. It applies to all of them.
  private(set) var timeoutMilliseconds: UInt16?
  private var calls: [SessionCall] = []
  /// The shard of the first row, and whether any row is in another one.
  private var shard: ShardID?
  private var spansShards = false
  /// The keys of `rows`. Never iterated.
  private var keys: Set<[UInt8]> = []
  /// The rows that need no request. Never iterated.
  private var known: [[UInt8]: RowState] = [:]
  /// The rows that the calls expect. Never iterated.
  private var expected: [[UInt8]: [UInt8]?] = [:]

  /// Enough for the most keys that a session locks in one call, as many parents, and their tables.
  private static let keysMax = 576

  /// Groups the first calls. Returns nil unless at least two of them fit, and one of these needs a lock from a shard.
  init?(_ candidates: ArraySlice<SessionCall>, in transaction: Transaction, _ client: ShardClient, _ lane: Lane) {
    for call in candidates { guard add(call, in: transaction, client, lane) else { break } }
    guard calls.count > 1, requestsLock else { return nil }
  }

  private var requestsLock: Bool { rows.contains { !$0.options.contains(.onlyReads) } }

  private mutating func add(_ call: SessionCall, in transaction: Transaction, _ client: ShardClient, _ lane: Lane)
    -> Bool
  {
    guard let (all, lock) = call.groupedAccess, !all.isEmpty, keys.count + known.count + all.count <= Self.keysMax
    else {
      return false
    }
    var wanted: [[UInt8]] = []
    for key in all {
      guard !keys.contains(key) else { return false }
      if case .lock(_, let lock) = call, let state = LockedRows.state(of: key, lock, in: transaction, lane) {
        known[key] = state
        continue
      }
      // The shard does not have the transaction's buffered writes.
      guard known[key] == nil, transaction.buffer[key]?.isWritten != true else { return false }
      wanted.append(key)
    }
    let place = shard ?? wanted.first.map { client.shard(of: $0) }
    let isSpread = spansShards || wanted.contains { client.shard(of: $0) != place }
    // Only one shard can make a read follow the locks before it. A read before the first lock may need no request at all.
    guard !isSpread || lock != nil && (rows.isEmpty || requestsLock) else { return false }
    for key in wanted.sorted(by: [UInt8].precedes) where keys.insert(key).inserted {
      rows.append(LockRequest.Row(key: key, isHeld: false, options: LockRequest.Row.Options(lock), mode: lock?.mode))
    }
    if case .expect(let key, let row, _) = call { expected[key] = .some(row) }
    timeoutMilliseconds = timeoutMilliseconds ?? lock?.timeoutMilliseconds
    shard = place
    spansShards = isSpread
    calls.append(call)
    return true
  }

  /// Returns false if the calls after this row must not continue.
  func isExpected(_ state: RowState, at key: [UInt8]) -> Bool { expected[key].map { $0 == state.row } ?? true }

  /// Divides the rows among the calls. They must be complete up to the first one that is not as expected.
  func results(from states: [[UInt8]: RowState]) -> (results: [SessionResult], failure: SessionFailure?) {
    var results: [SessionResult] = []
    for call in calls {
      switch call {
      case .expect(let key, let row, _):
        guard let state = states[key], state.row == row else { return (results, .mismatch) }
        results.append(.done)
      case .inspect(let keys, _): results.append(.states(keys.compactMap { states[$0] }))
      case .lock(let keys, _): results.append(.rows(keys.compactMap { states[$0] ?? known[$0] }.map(\.row)))
      default: preconditionFailure("no other call is grouped")
      }
    }
    return (results, nil)
  }

  /// Passes the rows that have been locked to `LockedRows`.
  func keep(_ states: [[UInt8]: RowState], in transaction: Transaction) {
    for case .lock(let keys, let lock) in calls {
      let found = keys.filter { states[$0]?.row != nil }
      LockedRows.keep(found.compactMap { states[$0] }, of: found, lock, in: transaction)
    }
  }
}

extension SessionCall {
  /// The call's keys, and their lock unless they are only read. Nil if the call cannot be part of a `LockGroup`.
  var groupedAccess: (keys: [[UInt8]], lock: SessionLock?)? {
    switch self {
    case .expect(let key, _, .latest): ([key], nil)
    case .inspect(let keys, .latest): (keys, nil)
    case .expect(let key, _, .locked(let mode)): ([key], SessionLock(mode, ignoresSnapshot: true))
    case .inspect(let keys, .locked(let mode)): (keys, SessionLock(mode))
    case .lock(let keys, let lock) where lock.waits: (keys, lock)
    default: nil
    }
  }
}

extension LockRequest.Row.Options {
  fileprivate init(_ lock: SessionLock?) {
    self = lock == nil ? .onlyReads : []
    if lock?.ignoresSnapshot == true { insert(.ignoresSnapshot) }
    if lock?.skipsExisting == true { insert(.skipsExisting) }
  }
}
