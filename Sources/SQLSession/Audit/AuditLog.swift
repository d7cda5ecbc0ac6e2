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

import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Appends to the audit log and reads it.
package struct AuditLog {
  /// The end of the chain. The hash is hexadecimal.
  package struct Head: Codable {
    var sequence: UInt64 = 0
    var hash = String(repeating: "0", count: 64)
  }

  /// A chained record.
  package struct Link: Encodable {
    package var sequence: UInt64
    var record: String
    var hash: String
  }

  static let tableName = StorageName.prefix + "audit"
  private static let headKey = "head"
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
    var record = AuditRecord(event, action, by: session)
    (record.object, record.statement) = (object, statement())
    let table = try ServiceTable(creating: Self.tableName, session)
    let transaction = session.transaction
    transaction.auditRecordCount += 1
    if transaction.storage.beginTimestamp == nil { try transaction.storage.execute([]) }
    let key =
      "pending/\(Self.padded(transaction.storage.beginTimestamp?.rawValue ?? 0))/\(Self.padded(transaction.auditRecordCount))"
    #if PLANTED_BUGS
      if PlantedBug.auditOutsideTransaction.isPlanted {
        try session.autonomously { try table.write([(key, record.json)], in: $0) }
        return result
      }
    #endif
    try table.write([(key, record.json)], in: transaction.storage)
    return result
  }

  /// Appends the pending records in commit order, and then those of `queued` that the log does not have yet. Repeating the
  /// call is safe. If auditing has never been on, the records are discarded. Throws 25006 on a standby.
  package func append(_ queued: [QueuedAuditRecord] = []) throws {
    try session.perform(.refreshDirectory)
    guard let table = ServiceTable(Self.tableName, session) else { return }
    guard !session.isStandby else { throw SQLError(.readOnlyTransaction, "a standby cannot append to the audit log") }
    while try session.autonomously({ try append(queued, to: table, $0) }) {}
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
      head.hash = Hex.encode(Digest.sha256((Hex.decode(head.hash.utf8) ?? []) + text))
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

  /// Returns the head, and at the same snapshot up to `limit` records after a sequence number.
  package func read(after: UInt64, limit: Int) throws -> (head: Head, records: [Link], hasMore: Bool) {
    guard let table = ServiceTable(Self.tableName, session) else { return (Head(), [], false) }
    return try session.autonomously { storage in
      let range = table.range("log/", from: Self.key(after + 1))
      let page = try storage.execute([.scan(range, limit: limit, .never)])[0].page
      let head = try storage.get([table.key(Self.headKey)])[0].map {
        try Head(json: Array(KeyValueTable.value(in: $0)))
      }
      let records = page.rows.map(table.decode).map { key, value in
        Link(
          sequence: UInt64(key.dropFirst(4)) ?? 0, record: String(utf8: value.dropFirst(64)),
          hash: String(utf8: value.prefix(64)))
      }
      return (head ?? Head(), records, page.rest != nil)
    }
  }
}
