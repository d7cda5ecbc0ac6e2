import FSCFiber
import Synchronization

/// The bytes that all statements on a node may hold together, in memory or on disk.
package final class MemoryPool: Sendable {
  package let limit: Int
  /// The bytes beyond `limit` that only superusers get.
  let superuserBytes: Int
  private let reserved = Atomic(0)

  init(limit: Int, superuserBytes: Int = 0) {
    self.limit = limit
    self.superuserBytes = superuserBytes
  }

  package var reservedBytes: Int { reserved.load(ordering: .relaxed) }

  package func take(_ bytes: Int, asSuperuser: Bool = false) -> Bool {
    let bytesMax = asSuperuser ? limit + superuserBytes : limit
    guard reserved.add(bytes, ordering: .relaxed).newValue > bytesMax else { return true }
    give(bytes)
    return false
  }

  /// Counts memory that is already in use, also beyond the limit.
  package func overdraw(_ bytes: Int) { reserved.add(bytes, ordering: .relaxed) }

  package func give(_ bytes: Int) { reserved.subtract(bytes, ordering: .relaxed) }
}

/// What all statements of a node may hold together. The engines of its lanes share one budget.
package struct StatementBudget: Sendable {
  package let memory: MemoryPool
  package let spillSpace: MemoryPool

  /// Statements may hold `bytes` in memory, and spill 64 times as much. Superusers get `superuserBytes` more.
  package init(bytes: Int, superuserBytes: Int = 0) {
    memory = MemoryPool(limit: bytes, superuserBytes: superuserBytes)
    spillSpace = MemoryPool(limit: 64 * bytes)
  }
}

/// One session's share of the pool. The first chunk is free, so that a large statement cannot make small ones fail.
///
/// Listing the sessions in order to end some can need more than that. A superuser's session therefore continues in the pool's
/// reserve, but only while all that it holds would fit there, so that a large statement leaves the reserve to others.
package final class MemoryAccount {
  /// Called only when the pool is exhausted.
  package var isSuperuser: () -> Bool = { false }
  private let pool: MemoryPool
  /// The bytes that the session has reserved.
  package private(set) var used = 0
  private var taken = 0
  /// The temporary files that the session has open, by descriptor. Closing one can block. Iterated only where the order does not
  /// matter.
  package var temporaryFiles: [Int32: TemporaryFileSpace] = [:]
  /// The part of `used` that pays for a value under construction.
  private var transientBytes = 0

  private static let chunkBytes = 256 << 10

  package init(_ pool: MemoryPool) { self.pool = pool }
  deinit { pool.give(taken) }

  /// The account of the session that runs on the caller's stack.
  static var current: MemoryAccount? {
    fs_stack_current().pointee.memory_account.map { Unmanaged.fromOpaque($0).takeUnretainedValue() }
  }

  /// Makes this account pay for the large values that `body` builds. The parsers and formatters of values have no context, so
  /// they find the account through their stack, as they do its bounds.
  package func payingForTransients<Result>(_ body: () throws -> Result) rethrows -> Result {
    let stack = fs_stack_current()
    let previous = stack.pointee.memory_account
    stack.pointee.memory_account = Unmanaged.passUnretained(self).toOpaque()
    defer {
      stack.pointee.memory_account = previous
      releaseTransient()
    }
    return try body()
  }

  /// Pays for a value that is being built, until `releaseTransient`. Only the largest of several counts. Throws 53200.
  func reserveTransient(_ bytes: Int) throws {
    guard bytes > transientBytes else { return }
    try add(bytes - transientBytes)
    transientBytes = bytes
  }

  /// Called when a value that was being built is gone, or gets a reservation of its own.
  package func releaseTransient() {
    guard transientBytes > 0 else { return }
    remove(transientBytes)
    transientBytes = 0
  }

  fileprivate func add(_ bytes: Int) throws {
    let needed = (used + bytes) / Self.chunkBytes * Self.chunkBytes - taken
    guard needed <= 0 || pool.take(needed) || takeFromReserve(needed) else { throw outOfMemory(needing: needed) }
    (used, taken) = (used + bytes, taken + max(needed, 0))
  }

  @inline(never) private func outOfMemory(needing bytes: Int) -> any Error {
    var error = SQLError(
      .outOfMemory, "out of memory", detail: "The statements on this node can hold \(pool.limit >> 20) MiB together.",
      hint:
        "Process fewer rows at a time, add an index, close unused cursors and prepared statements, or increase the node's memory setting."
    )
    error.exceedsWholeBudget = taken + bytes > pool.limit
    return error
  }

  private func takeFromReserve(_ bytes: Int) -> Bool {
    taken + bytes <= pool.superuserBytes && isSuperuser() && pool.take(bytes, asSuperuser: true)
  }

  fileprivate func remove(_ bytes: Int) {
    used -= bytes
    let spare = taken - used / Self.chunkBytes * Self.chunkBytes
    if spare > 0 { pool.give(spare) }
    taken -= spare
  }
}

/// Memory that counts against a session until this object is released.
package final class MemoryReservation {
  private let account: MemoryAccount
  package private(set) var bytes = 0

  package init(_ account: MemoryAccount) { self.account = account }

  /// Throws 53200 if the node's budget is exhausted.
  package convenience init(_ account: MemoryAccount, bytes: Int) throws {
    self.init(account)
    try add(bytes)
  }

  deinit { releaseAll() }

  /// Throws 53200 if the node's budget is exhausted.
  package func add(_ more: Int) throws {
    try account.add(more)
    bytes += more
  }

  package func add(row: [Datum]) throws { try add(row.reduce(64) { $0 + $1.byteCount }) }

  /// Changes the reservation to `total` bytes. Throws 53200 only if it grows.
  package func resize(to total: Int) throws { if total > bytes { try add(total - bytes) } else { shrink(to: total) } }

  /// Releases what exceeds `total` bytes.
  package func shrink(to total: Int) {
    guard total < bytes else { return }
    account.remove(bytes - total)
    bytes = total
  }

  package func releaseAll() {
    account.remove(bytes)
    bytes = 0
  }
}
