import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

/// A user shard of the table `simple` that retains history for one second, driven as a transaction's coordinator would.
final class TransactionShard {
  private var shard: Shard
  private let table: Table

  /// A key in another table, and so in another shard.
  static let elsewhere: [UInt8] = StateKey.rowPrefix(TableID(101)) + [1]

  /// The shard's first command gets the timestamp after `version`.
  init(span: ShardSpan = ShardSpan(), version: UInt64 = 0) throws {
    let table = try makeTable(simple)
    self.table = table
    shard = Shard(of: table, span: span, coolPercent: 20)
    shard.version = version
    _ = shard.advance(0, retention: 1000)
  }

  /// The last timestamp that was used.
  var now: Timestamp {
    get { Timestamp(shard.version) }
    set { shard.version = newValue.rawValue }
  }
  var machine: ShardMachine { shard.machine }
  var totals: TransactionTotals { shard.machine.totals.transactions }
  var entries: [(key: [UInt8], value: [UInt8])] { shard.entries() }

  func key(_ name: String) -> [UInt8] { StateKey.rowPrefix(table.id) + bytes(name) + [0, 1] }

  // MARK: Outside transactions

  @discardableResult
  func apply(_ encode: (inout CommandWriter) -> Void) -> CommandResult {
    var writer = CommandWriter()
    encode(&writer)
    return shard.apply(writer.bytes)
  }

  func tryPut(_ name: String) throws -> CommandResult { try shard.put(table, name, #"{"v":"plain"}"#) }

  /// Writes a row and returns its version.
  @discardableResult
  func put(_ name: String) throws -> Timestamp {
    let reply = try tryPut(name)
    #expect(reply.rejection(table: nil) == nil)
    return now
  }

  func delete(_ name: String) throws { _ = try shard.delete(table, name) }

  func get(_ name: String, at timestamp: Timestamp? = nil) throws -> ReadOutcome {
    try shard.get(table, name, at: timestamp?.rawValue).outcome
  }

  func scan(at timestamp: Timestamp) throws -> String {
    try shard.scan(table, ["columns": "k"], at: timestamp.rawValue).json
  }

  func advance(_ milliseconds: UInt32) { _ = shard.advance(milliseconds, retention: 1000) }

  func collectHistory() {
    advance(0)
    while !shard.advance(2000, retention: 1000) {}
  }

  func mergeChunk(from start: [UInt8]) -> (bytes: [UInt8], next: [UInt8]?) {
    shard.disk.read { (store) throws(PageMissing) in
      try machine.mergeChunk(from: start, count: 2, latestVersion: now, store: store)
    }
  }

  /// Checks that `fscluster verify` would accept every entry and the totals.
  func audit(sourceLocation: SourceLocation = #_sourceLocation) {
    var audit = StateAudit(machine.catalog)
    for (key, value) in entries {
      let found = key.withBytes { key in value.withBytes { audit.take(key: key, value: $0) } }
      if case .wrong(let text) = found { Issue.record("\(hex(key)): \(text)", sourceLocation: sourceLocation) }
    }
    let differences = audit.differences(from: machine.totals)
    #expect(differences.isEmpty, "\(differences)", sourceLocation: sourceLocation)
    shard.checkTotals()
  }

  // MARK: In transactions

  func begin() -> TransactionID {
    shard.version += 1
    return TransactionID(begin: now, coordinator: NodeID(1), user: "ada")
  }

  func write(_ name: String, over version: Timestamp? = nil, generation: UInt32 = 0) throws -> RowWrite {
    let row = try encodeRow(table, name, #"{"v":"in a transaction"}"#)
    return RowWrite(key: key(name), version: version, row: row, generation: generation)
  }

  /// Applies a request that is a write, or executes one that is a read.
  @discardableResult
  func send(_ id: TransactionID, _ action: ShardRequest.Action, discarded: [Range<UInt32>] = []) throws -> ShardResponse
  {
    let request = ShardRequest(id, action, discarded: discarded)
    guard request.isWrite else {
      return shard.disk.read { (store) throws(PageMissing) in try machine.read(request, store: store) }
    }
    let reply = apply { $0.transaction(request) }
    guard case .transaction(_, let response) = reply else { throw Rejection(.internal, "unexpected reply: \(reply)") }
    return response
  }

  /// Prepares writes and returns the command's timestamp.
  @discardableResult
  func prepare(_ id: TransactionID, _ rows: [RowWrite], anchor: [UInt8]) throws -> Timestamp {
    let response = try send(id, .write(WriteRequest(key: rows[0].key, rows: rows, anchor: anchor, prepares: true)))
    #expect(response == .written(rows.count, shardID, at: now))
    return now
  }

  func decide(_ id: TransactionID, anchor: [UInt8], at timestamp: Timestamp, others: [[UInt8]] = []) throws
    -> TransactionStatus?
  {
    try status(id, .decide(.init(anchor: anchor, timestamp: timestamp, participants: [anchor] + others, result: nil)))
  }

  /// Returns the status in the response to a request, or nil for any other response.
  func status(_ id: TransactionID, _ action: ShardRequest.Action) throws -> TransactionStatus? {
    guard case .status(let status, _) = try send(id, action) else { return nil }
    return status
  }
}
