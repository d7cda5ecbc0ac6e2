import FSAPI
import FSSQLTypes
import FSTables

/// A lock whose result only decides whether its statement fails.
package struct PendingLock {
  package let key: [UInt8]
  /// The statement's error if the row is not as expected. Nil if any row will do.
  package var error: SQLError?

  package init(_ key: [UInt8], orFailWith error: SQLError?) {
    self.key = key
    self.error = error
  }

  /// What a statement assumes about the rows that it locks.
  package enum Purpose {
    /// They do not exist, and the statement writes them.
    case newKey
    /// They exist, and a foreign key refers to them.
    case parent
  }
}

/// The locks that the statements of a routine have not requested yet (Docs/Internals/Locks.md).
///
/// An INSERT in a trigger would otherwise take a round trip for each row. It continues as if its keys were free and its parents existed.
/// Its writes wait among the transaction's deferred calls, and all the locks are later taken with one request:
///
///     INSERT    INSERT    INSERT    anything that could notice ─► locks ─► errors, in order ─► writes
///
/// To other transactions, this one merely reaches its inserts later. That holds as long as it observes nothing and has no lasting effect
/// in between, so `StorageTransaction.awaitLocks` precedes all of that.
///
/// Invariants:
///
/// 1. The locks precede all deferred calls, and no savepoint lies between them.
/// 2. No key is locked here after it has been locked or written here, because the result would ignore that write.
/// 3. After a failure, every call of the transaction fails in the same way until it is rolled back, wholly or to a savepoint.
final class PendingLocks {
  private var steps: [(purpose: PendingLock.Purpose, locks: [PendingLock])] = []
  /// Whether each key that has been locked or written is assumed to have a row. Never iterated.
  private var exists: [[UInt8]: Bool] = [:]
  private var count = 0
  private var bytes = 0
  private(set) var failure: SQLError?

  /// The locks fit one request. The bytes are those of their keys and errors.
  static let countMax = 256
  private static let bytesMax = 256 << 10

  /// Returns false, without an effect, if the locks cannot wait with the others.
  func add(_ locks: [PendingLock], as purpose: PendingLock.Purpose) -> Bool {
    // A row that has been written is locked in a mode that protects a parent.
    let added = purpose == .parent ? locks.filter { exists[$0.key] != true } : locks
    let size = added.reduce(0) { $0 + $1.key.count + Self.size(of: $1.error) }
    guard failure == nil, count + added.count <= Self.countMax, bytes + size <= Self.bytesMax,
      added.allSatisfy({ exists[$0.key] == nil })
    else { return false }
    guard !added.isEmpty else { return true }
    for lock in added { exists[lock.key] = purpose == .parent }
    steps.append((purpose, added))
    count += added.count
    bytes += size
    return true
  }

  private static func size(of error: SQLError?) -> Int {
    (error?.detail?.utf8.count ?? 0) + (error?.context?.utf8.count ?? 0)
  }

  func noteWrites(_ changes: [(key: [UInt8], row: [UInt8]?)]) {
    for change in changes { exists[change.key] = change.row != nil }
  }

  /// Takes the locks in the order of their statements, and throws the error of the first one that fails.
  ///
  /// - Parameter send: Executes calls before the deferred ones, and returns their results.
  func acquire(by send: ([SessionCall]) throws -> [SessionResult]) throws {
    if let failure { throw failure }
    do { try acquire(steps, by: send) } catch {
      var error = SQLError(error)
      error.requiresRollback = true
      failure = error
      throw error
    }
  }

  private func acquire(
    _ steps: [(purpose: PendingLock.Purpose, locks: [PendingLock])], by send: ([SessionCall]) throws -> [SessionResult]
  ) throws {
    let calls: [SessionCall] = steps.map { step in
      let mode: LockMode = step.purpose == .parent ? .keyShare : .noKeyUpdate
      return .lock(step.locks.map { $0.key }, SessionLock(mode))
    }
    let results: [SessionResult]
    do { results = try send(calls) } catch let error as SQLError
      where error.state == .programLimitExceeded && (steps.count > 1 || steps[0].locks.count > 1)
    {
      // The rows are too large for one reply.
      for step in steps {
        for lock in step.locks { try acquire([(step.purpose, [lock])], by: send) }
      }
      return
    }
    for (step, result) in zip(steps, results) {
      for (lock, row) in zip(step.locks, result.rows) where (row != nil) != (step.purpose == .parent) {
        if let error = lock.error { throw error }
      }
    }
  }
}
