import FSCFiber

/// What one session holds of the pool. The first chunk is free, so that a large statement cannot make small ones fail.
///
/// The account takes whole chunks, and returns one only when it is half a chunk below. So short statements never touch the pool,
/// which all lanes share, wherever the session's use lies.
///
/// Listing the sessions in order to end some can need more than a chunk. A superuser's session therefore continues in the pool's
/// reserve, but only while all that it holds would fit there, so that a large statement leaves the reserve to others.
package final class MemoryAccount {
  /// Called only when the session's share is exhausted.
  package var isSuperuser: () -> Bool = { false }
  /// Called only when the account uses the pool. A session of the row API has another owner for each call.
  package var owner: () -> PoolOwner = { PoolOwner(role: "", database: "", processID: 0) }
  private let pool: MemoryPool
  /// Nil until the pool is first used.
  private var claim: PoolClaim?
  /// The bytes that the session has reserved.
  package private(set) var used = 0
  /// A multiple of the chunk size.
  private var taken = 0
  /// The part of `taken` that is from the superusers' reserve.
  private var takenFromReserve = 0
  /// The temporary files that the session has open, by descriptor. Closing one can block. Iterated only where the order does not
  /// matter.
  package var temporaryFiles: [Int32: TemporaryFileSpace] = [:]
  /// The size of those that count against `temp_file_limit`, in bytes.
  package var spilledBytes = 0
  /// The part of `used` that pays for a value under construction.
  private var transientBytes = 0

  private static let chunkBytes = 256 << 10

  package init(_ pool: MemoryPool) { self.pool = pool }
  deinit { if taken > 0 { give(taken) } }

  /// About how many more bytes the session could reserve now. It takes no lock, except once when the pool is under pressure.
  package var availableBytes: Int { pool.availableToAnyRole ?? currentClaim().usage.available }

  /// The most that one operation, such as a sort, should hold before it spills, in bytes. It is an eighth of the pool, and less
  /// if the session could not hold four times as much. So a session with a small share spills instead of failing.
  package var operationBytesMax: Int {
    min(pool.limit / 8, max((used + availableBytes) / 4, Self.chunkBytes / 4))
  }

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
    let total = used + bytes
    if total - taken >= Self.chunkBytes { try take(total / Self.chunkBytes * Self.chunkBytes - taken) }
    used = total
  }

  fileprivate func remove(_ bytes: Int) {
    used -= bytes
    let kept = used + Self.chunkBytes / 2
    if taken > kept { give(taken - kept / Self.chunkBytes * Self.chunkBytes) }
  }

  // MARK: - The pool

  /// Returns the claim of the current owner, to which it first moves what an earlier owner has left.
  @inline(never) private func currentClaim() -> PoolClaim {
    let owner = owner()
    if let claim, claim.owner == owner { return claim }
    let next = PoolClaim(on: pool, for: owner)
    claim?.transfer(taken - takenFromReserve, to: next)
    claim = next
    return next
  }

  @inline(never) private func take(_ bytes: Int) throws {
    let claim = currentClaim()
    var rejection = claim.take(bytes)
    if rejection != nil, pool.emptyCaches() { rejection = claim.take(bytes) }
    if let usage = rejection {
      guard taken + bytes <= pool.superuserBytes, isSuperuser(), pool.takeFromReserve(bytes) else {
        var error = usage.error(
          .outOfMemory, "out of memory", resource: "memory for SQL", requested: bytes, by: claim.owner,
          hint: "Process fewer rows at a time, add an index, close unused cursors and prepared statements, "
            + "or increase the node's memory setting. `fscluster status` names a session that keeps too much.")
        error.exceedsWholeBudget = taken + bytes > pool.shareMax
        throw error
      }
      takenFromReserve += bytes
    }
    taken += bytes
  }

  @inline(never) private func give(_ bytes: Int) {
    let toReserve = min(bytes, takenFromReserve)
    if toReserve > 0 { pool.giveToReserve(toReserve) }
    if bytes > toReserve { claim?.give(bytes - toReserve) }
    takenFromReserve -= toReserve
    taken -= bytes
  }
}

/// Memory that counts against a session until this object is released.
package final class MemoryReservation {
  private let account: MemoryAccount
  package private(set) var bytes = 0

  package init(_ account: MemoryAccount) { self.account = account }

  /// Throws 53200 if the session's share is exhausted.
  package convenience init(_ account: MemoryAccount, bytes: Int) throws {
    self.init(account)
    try add(bytes)
  }

  deinit { releaseAll() }

  /// Throws 53200 if the session's share is exhausted.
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
