import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Like `LockGroup`, for calls that only lock a few rows of one shard. Nothing is hashed, and the locks are one request.
final class ShortLockGroup {
  let transaction: Transaction
  /// The shard of the rows according to the local catalog.
  private(set) var shard: ShardID
  /// In the order of locking. At least one.
  private(set) var rows: [LockRequest.Row] = []
  private let calls: ArraySlice<SessionCall>
  /// The rows that need no request.
  private var known: [(key: [UInt8], state: RowState)] = []
  /// The timeout of one of the locks. It applies to all of them.
  private var timeoutMilliseconds: UInt16?
  /// The table of the last of `rows`.
  private var lastTable: TableID?
  /// The transaction's generation once the request has been sent.
  var generation: UInt32 = 0
  /// Set if the request also asks for a table's lock.
  var ahead: LockPredictor.Prediction?

  static let keysMax = 12

  /// Throws unless all the calls fit, and one of them needs a lock from the shard.
  init(_ calls: ArraySlice<SessionCall>, in transaction: Transaction, _ lane: Lane) throws(LockRefusal) {
    self.calls = calls
    self.transaction = transaction
    shard = lane.system.shard
    rows.reserveCapacity(3)
    for call in calls { try add(call, lane) }
    guard !rows.isEmpty else { throw .needsNoRequest }
  }

  private func add(_ call: SessionCall, _ lane: Lane) throws(LockRefusal) {
    switch call {
    case .expect(let key, _, .locked(let mode)): try add(key, SessionLock(mode, ignoresSnapshot: true), lane)
    case .lock(let keys, let lock):
      guard lock.waits, !lock.skipsExisting else { throw .hasSpecialOptions }
      guard keys.count <= Self.keysMax else { throw .tooManyKeys }
      timeoutMilliseconds = timeoutMilliseconds ?? lock.timeoutMilliseconds
      for key in keys.count == 1 ? keys : keys.sorted(by: [UInt8].precedes) {
        if let state = LockedRows.state(of: key, lock, in: transaction, lane) {
          known.append((key, state))
        } else {
          try add(key, lock, lane)
        }
      }
    default: throw .notOnlyLocks
    }
  }

  private func add(_ key: [UInt8], _ lock: SessionLock, _ lane: Lane) throws(LockRefusal) {
    guard rows.count < Self.keysMax else { throw .tooManyKeys }
    guard position(of: key) == nil else { throw .repeatedKey }
    let table = StateKey.table(of: key)
    if table != lastTable {
      guard !lane.catalog.isSplit(table) else { throw .severalShards }
      let place = lane.catalog.firstShard(of: table)
      guard rows.isEmpty || place == shard else { throw .severalShards }
      shard = place
      lastTable = table
    }
    let row = LockRequest.Row(
      key: key, isHeld: false, options: lock.ignoresSnapshot ? .ignoresSnapshot : [], mode: lock.mode)
    switch key.withBytes({ transaction.buffer.lockState(of: $0) }) {
    case .unlocked: rows.append(row)
    case .locked: rows.append(StatementRunner.completed(row, lock.mode, in: transaction))
    // The shard does not have the transaction's buffered writes.
    case .written: throw .rowIsWritten
    }
  }

  /// The request for the rows, in the transaction's present generation.
  var request: LockRequest {
    var request = LockRequest(
      rows: rows, mode: .update, generation: transaction.buffer.generation, since: transaction.snapshot,
      returnsRows: true)
    if let timeoutMilliseconds { request.queueing = .briefly(milliseconds: timeoutMilliseconds) }
    return request
  }

  func position(of key: [UInt8]) -> Int? {
    rows.indices.first { position in withBytes(rows[position].key, key) { $0.equals($1) } }
  }

  /// Appends the results of the calls, up to the first that does not find what it expects. Returns false if there is such a call.
  ///
  /// - Parameter states: One for each of `rows`.
  func appendResults(from states: [RowState], to results: inout [SessionResult]) -> Bool {
    func row(of key: [UInt8]) -> [UInt8]? {
      if let position = position(of: key) { return states[position].row }
      return known.first { $0.key == key }?.state.row
    }
    results.reserveCapacity(results.count + calls.count)
    for call in calls {
      switch call {
      case .expect(let key, let expected, _):
        guard row(of: key) == expected else { return false }
        results.append(.done)
      case .lock(let keys, _): results.append(.rows(keys.map(row)))
      default: preconditionFailure("no other call is in a short group")
      }
    }
    return true
  }
}
