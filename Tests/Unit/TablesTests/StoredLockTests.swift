import FSPrimitives
import Testing

@testable import FSSchema
@testable import FSTables

/// The locks in a shard's tree: stored locks, and the modes of intents.
@Suite struct StoredLockTests {
  private let shard: TransactionShard
  private let a: [UInt8]
  private let version: Timestamp

  init() throws {
    let shard = try TransactionShard()
    self.shard = shard
    a = shard.key("a")
    version = try shard.put("a")
  }

  private func store(_ mode: LockMode, for id: TransactionID, writes: Bool = false) throws {
    var row = try shard.write("a", over: version)
    row.mode = mode
    if !writes { row.row = nil }
    var request = WriteRequest(key: a, rows: [row], anchor: TransactionShard.elsewhere, prepares: false)
    request.storesLocks = !writes
    _ = try shard.send(id, .write(request))
    shard.audit()
  }

  /// Returns the row modes in which a transaction can lock the row.
  private func admitted(_ id: TransactionID) throws -> [LockMode] {
    try [LockMode.keyShare, .share, .noKeyUpdate, .update].filter { mode in
      let rows = [LockRequest.Row(key: a, isHeld: false)]
      let request = LockRequest(rows: rows, mode: mode, generation: 0, since: nil, returnsRows: false)
      guard case .rows = try shard.send(id, .lock(request)) else { return false }
      return true
    }
  }

  @Test func eachHolderKeepsItsStrongestMode() throws {
    let first = shard.begin()
    let second = shard.begin()
    try store(.keyShare, for: first)
    for mode in [LockMode.share, .noKeyUpdate, .keyShare] { try store(mode, for: second) }
    #expect(try admitted(first) == [.keyShare])
    #expect(try admitted(second) == [.keyShare, .share, .noKeyUpdate])
    #expect(try shard.tryPut("a") == .row(.locked(by: first.begin)))
    _ = try shard.send(first, .resolve(a, committedAt: nil))
    #expect(try admitted(second).count == 4)
    shard.audit()
  }

  @Test func aCommitRemovesTheLocksAndLeavesTheRow() throws {
    let id = shard.begin()
    try store(.update, for: id)
    _ = try shard.send(id, .write(WriteRequest(key: a, rows: [], anchor: TransactionShard.elsewhere, prepares: true)))
    #expect(try shard.get("a") == .row(version))
    _ = try shard.send(id, .resolve(a, committedAt: shard.now))
    #expect(try shard.get("a") == .row(version))
    #expect(shard.machine.totals.transactions == TransactionTotals())
    shard.audit()
  }

  @Test func anIntentLocksItsRowInTheModeOfItsWrite() throws {
    let writer = shard.begin()
    try store(.noKeyUpdate, for: writer, writes: true)
    #expect(try admitted(shard.begin()) == [.keyShare])
    try store(.update, for: writer, writes: true)
    #expect(try admitted(shard.begin()).isEmpty)
  }
}
