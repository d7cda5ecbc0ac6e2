// The audit log (Docs/Decisions/0060).
//
//     a transaction's change ─► pending/…, written by that transaction ──┐
//                                                                         ├─► log/SEQUENCE, chained by hash
//     a login, a denial, an operation ─► the node's durable queue ────────┘
//
// # Invariants
//
// 1. A change and its pending record commit together.
// 2. One transaction appends records to the chain and removes them from their source, so each is appended exactly once.
// 3. The hash of a record is the SHA-256 digest of the previous hash followed by the record's text.
// 4. Only a prefix of the chain is pruned, and the transaction that removes it stores its last position and hash.

import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Appends to the audit log, prunes it and reads it.
package struct AuditLog {
  /// The end of the chain, or of its pruned part. The hash is hexadecimal.
  package struct Head: Codable {
    var sequence: UInt64 = 0
    var hash = String(repeating: "0", count: 64)
  }

  /// A chained record.
  package struct Link: Encodable {
    package var sequence: UInt64
    package var record: String
    var hash: String
  }

  static let tableName = StorageName.prefix + "audit"
  private static let headKey = "head"
  private static let prunedKey = "pruned"
  /// The records that one transaction removes, and the transactions of one call of `prune`.
  private static let prunedMax = 500
  private static let pruningStepsMax = 20
  /// The pending records that one transaction appends.
  private static let pendingMax = 2_000

  private let session: SessionState

  package init(_ session: SessionState) { self.session = session }

  private static func key(_ sequence: UInt64) -> String { "log/" + padded(sequence) }
  private static func padded(_ number: UInt64) -> String {
    String(repeating: "0", count: 20 - String(number).count) + String(number)
  }

  /// Runs a change of the session's transaction. If it succeeds, and auditing is on before or after it, the transaction also
  /// writes a record.
  package func recording<Result>(
    _ event: AuditRecord.Event, _ action: String, object: String? = nil, statement: @autoclosure () -> String? = nil,
    _ change: () throws -> Result
  ) throws -> Result {
    let wasAuditing = try session.access.currentPolicy().isAuditing
    let result = try change()
    guard try wasAuditing || session.access.policy().isAuditing else { return result }
    var record = AuditRecord(event, action, by: session.node)
    (record.object, record.statement) = (object, statement())
    let table = try ServiceTable(creating: Self.tableName, session.node)
    let transaction = session.transaction
    let number = transaction.addAuditRecord()
    if transaction.storage.beginTimestamp == nil { try transaction.storage.execute([]) }
    let key =
      "pending/\(Self.padded(transaction.storage.beginTimestamp?.rawValue ?? 0))/\(Self.padded(number))"
    #if PLANTED_BUGS
      if PlantedBug.auditOutsideTransaction.isPlanted {
        try session.node.autonomously { try table.write([(key, record.json)], in: $0) }
        return result
      }
    #endif
    try table.write([(key, record.json)], in: transaction.storage)
    return result
  }

  /// Appends the pending records in commit order, and then those of `queued` that the log does not have yet. Repeating the
  /// call is safe. If auditing has never been on, the records are discarded. Throws 25006 on a standby.
  package func append(_ queued: [QueuedAuditRecord] = []) throws {
    try session.node.perform(.refreshDirectory)
    guard let table = ServiceTable(Self.tableName, session.node) else { return }
    guard !session.node.isStandby else {
      throw SQLError(.readOnlyTransaction, "a standby cannot append to the audit log")
    }
    while try session.node.autonomously({ try append(queued, to: table, $0) }) {}
  }

  /// Returns whether pending records are left.
  private func append(_ queued: [QueuedAuditRecord], to table: ServiceTable, _ storage: StorageTransaction) throws
    -> Bool
  {
    guard try !queued.isEmpty || !pendingRecords(in: table, storage).0.isEmpty else { return false }
    var head = try table.lock([Self.headKey], in: storage)[0].map(Head.init(json:)) ?? Head()
    storage.beginStatement()
    let (pending, hasMore) = try pendingRecords(in: table, storage)
    var records = pending.map(\.record)
    var writes = pending.map { (key: $0.key, value: [UInt8]?.none) }
    for origin in Set(queued.map(\.origin)).sorted() where !hasMore {
      let key = "queue/\(origin)"
      let appended = try table.lock([key], in: storage)[0].map(UInt64.init(json:)) ?? 0
      let new = queued.filter { $0.origin == origin && $0.number > appended }
      records += new.map(\.record)
      writes.append((key, (new.last?.number ?? appended).json))
    }
    for var record in records {
      head.sequence += 1
      record.sequence = head.sequence
      let text = record.json
      head.hash = Self.hash(of: text, after: head)
      writes.append((Self.key(head.sequence), head.hash.utf8 + text))
    }
    try table.write(writes + [(Self.headKey, head.json)], in: storage)
    return hasMore
  }

  private func pendingRecords(in table: ServiceTable, _ storage: StorageTransaction) throws -> (
    [(key: String, record: AuditRecord)], hasMore: Bool
  ) {
    var rows = [KeyedRow]()
    var rest = Optional(table.range("pending/"))
    while let range = rest, rows.count < Self.pendingMax {
      let page = try storage.execute([.scan(range, limit: Batch.sizeMax, .never)])[0].page
      (rows, rest) = (rows + page.rows, page.rest)
    }
    let versions = try storage.inspect(rows.map(\.key), .snapshot).map { $0.version ?? .zero }
    let ordered = rows.indices.sorted { (versions[$0], $0) < (versions[$1], $1) }.map { table.decode(rows[$0]) }
    return (try ordered.map { ($0.key, try AuditRecord(json: $0.value)) }, rest != nil)
  }

  /// Removes the oldest records if they have outlived `audit_retention`. Returns true if more of them may be left.
  ///
  /// The last expired record stays. Its time is covered by later checkpoints, and proves that nothing younger was removed.
  package func prune() throws -> Bool {
    guard let table = ServiceTable(Self.tableName, session.node), !session.node.isStandby,
      case let retention = try session.access.read().auditOptions.retentionSeconds, retention > 0
    else { return false }
    guard let time = session.node.host.clusterTime else { return true }
    let horizon = DateTime(microseconds: time.microseconds - Int64(retention) * 1_000_000)
    for _ in 0..<Self.pruningStepsMax {
      guard try session.node.autonomously({ try prune(before: horizon, from: table, $0) }) else { return false }
    }
    return true
  }

  private func prune(before horizon: DateTime, from table: ServiceTable, _ storage: StorageTransaction) throws -> Bool {
    let pruned = try table.lock([Self.prunedKey], in: storage)[0].map(Head.init(json:)) ?? Head()
    storage.beginStatement()
    let range = table.range("log/", from: Self.key(pruned.sequence &+ 1))
    let page = try storage.execute([.scan(range, limit: Self.prunedMax, .never)])[0].page
    // Pruning stops at a broken link, so that it never erases the evidence of tampering.
    var expired: [Head] = []
    for row in page.rows {
      let link = Self.link(table.decode(row))
      let previous = expired.last ?? pruned
      let text = Array(link.record.utf8)
      guard link.sequence == previous.sequence &+ 1, link.hash == Self.hash(of: text, after: previous),
        let record = try? AuditRecord(json: text),
        let time = Array(record.time.utf8).withBytes({ try? DateTime.parse($0) }), time < horizon
      else { break }
      expired.append(Head(sequence: link.sequence, hash: link.hash))
    }
    guard let end = expired.dropLast().last else { return false }
    let deletions = expired.dropLast().map { (key: Self.key($0.sequence), value: [UInt8]?.none) }
    try table.write(deletions + [(Self.prunedKey, end.json)], in: storage)
    return expired.count == page.rows.count && page.rest != nil
  }

  private static func hash(of text: [UInt8], after previous: Head) -> String {
    Hex.encode(Digest.sha256((Hex.decode(previous.hash.utf8) ?? []) + text))
  }

  private static func link(_ row: (key: String, value: [UInt8])) -> Link {
    Link(
      sequence: UInt64(row.key.dropFirst(4)) ?? 0, record: String(utf8: row.value.dropFirst(64)),
      hash: String(utf8: row.value.prefix(64)))
  }

  /// Returns the head, the last pruned position, and at the same snapshot up to `limit` records after a sequence number.
  package func read(after: UInt64, limit: Int) throws -> (head: Head, pruned: Head, records: [Link], hasMore: Bool) {
    guard let table = ServiceTable(Self.tableName, session.node) else { return (Head(), Head(), [], false) }
    return try session.node.autonomously { storage in
      let range = table.range("log/", from: Self.key(after + 1))
      let page = try storage.execute([.scan(range, limit: limit, .never)])[0].page
      let ends = try storage.get([table.key(Self.headKey), table.key(Self.prunedKey)]).map { row in
        try row.map { try Head(json: Array(KeyValueTable.value(in: $0))) } ?? Head()
      }
      return (ends[0], ends[1], page.rows.map { Self.link(table.decode($0)) }, page.rest != nil)
    }
  }
}
