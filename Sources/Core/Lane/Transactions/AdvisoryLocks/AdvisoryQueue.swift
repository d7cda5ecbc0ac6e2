import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// The tickets of the sessions that hold or await one advisory key, as stored in the row `AdvisoryLock.queueKey`.
///
///     domain 8 | for each ticket: ID 16, lease 8, exclusive 1
///
/// A ticket is granted once no earlier ticket of another session conflicts with it, as in ZooKeeper's lock recipe. Granting
/// therefore needs no write.
///
/// Invariant: no ticket is inserted before a granted ticket of another session.
struct AdvisoryQueue: Equatable {
  struct Entry: Equatable {
    let ticket: TransactionID
    /// The `LaneLease` of the session's lane.
    let lease: Timestamp
    let isExclusive: Bool
  }

  /// A hash of the cluster's and the table's IDs. A standby's or a restore's copy of the row is empty in its new place.
  private let domain: UInt64
  var entries: [Entry] = []

  /// Keeps the row far below the limit on its size.
  static let entriesMax = 20_000

  /// A missing or malformed row is an empty queue.
  init(row: [UInt8]?, table: TableID, clusterID: String) {
    let domain = Array(clusterID.utf8).withBytes { stableHash($0, seed: UInt64(table.rawValue)) }
    self.domain = domain
    guard let row else { return }
    entries = row.withBytes { (try? Self.entries(in: KeyValueTable.value(in: $0), of: domain)) ?? [] }
  }

  private static func entries(in value: UnsafeRawBufferPointer, of domain: UInt64) throws(DecodeError) -> [Entry] {
    var reader = ByteReader(value)
    guard try reader.read(UInt64.self) == domain else { return [] }
    var entries: [Entry] = []
    while !reader.isAtEnd {
      let ticket = try TransactionID(from: &reader)
      let lease = Timestamp(try reader.read())
      entries.append(Entry(ticket: ticket, lease: lease, isExclusive: try reader.read(UInt8.self) != 0))
    }
    return entries
  }

  /// Nil if the queue is empty.
  var row: [UInt8]? {
    guard !entries.isEmpty else { return nil }
    var writer = ByteWriter()
    writer.write(domain)
    for entry in entries {
      entry.ticket.encode(into: &writer)
      writer.write(entry.lease.rawValue)
      writer.write(UInt8(entry.isExclusive ? 1 : 0))
    }
    return KeyValueTable.row(writer.bytes)
  }

  /// Adds a ticket, unless the queue has it. `held` is the session's granted ticket in the other mode. As in PostgreSQL, the new
  /// ticket then precedes those that wait for `held`, because waiting for them would be a deadlock.
  mutating func add(_ entry: Entry, held: TransactionID?) {
    guard !entries.contains(entry) else { return }
    guard let own = entries.firstIndex(where: { $0.ticket == held }) else { return entries.append(entry) }
    let holdsExclusive = entries[own].isExclusive
    let firstWaiter = entries[(own + 1)...].firstIndex { holdsExclusive || $0.isExclusive }
    entries.insert(entry, at: firstWaiter ?? entries.count)
  }

  /// Returns the tickets that an entry waits for, or nil if the queue lacks the entry. The list ends with the first exclusive
  /// ticket, because all later ones wait for that one too.
  func blockers(of entry: Entry, held: TransactionID?) -> [TransactionID]? {
    guard let position = entries.firstIndex(of: entry) else { return nil }
    var blockers: [TransactionID] = []
    for earlier in entries[..<position] where earlier.ticket != held && (earlier.isExclusive || entry.isExclusive) {
      blockers.append(earlier.ticket)
      if earlier.isExclusive { break }
    }
    return blockers
  }
}
