import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import Synchronization

/// The `UsageCounters` of one node. They are kept only in memory.
package final class UsageStatistics: Sendable {
  private struct Key: Hashable {
    let database: OID
    let relation: OID
  }

  /// A database in which a client has had a session.
  private struct Visited {
    let database: DatabaseDescriptor
    let counters: UsageCounters
    /// Its transactions at the last call of `takeTransactionCounts`.
    var taken: Int
  }

  /// Iterated only if followed by a sort.
  private let visited = SessionMutex<[OID: Visited]>([:])
  /// Iterated only where the order does not matter.
  private let entries = SessionMutex<[Key: UsageCounters]>([:])

  private static let entriesMax = 100_000
  private static let visitedMax = 10_000

  /// The relation 0 stands for the database itself.
  package func counters(of relation: OID, in database: OID) -> UsageCounters {
    let key = Key(database: database, relation: relation)
    return entries.withLock { entries in
      if let known = entries[key] { return known }
      // No node learns of every dropped relation, so a full table evicts an arbitrary entry.
      if entries.count >= Self.entriesMax { entries.remove(at: entries.startIndex) }
      let new = UsageCounters()
      entries[key] = new
      return new
    }
  }

  /// Returns the counters in which a client's session counts its transactions.
  package func counters(ofClientsOf database: DatabaseDescriptor) -> UsageCounters {
    let own = counters(of: 0, in: database.oid)
    visited.withLock { visited in
      guard visited[database.oid]?.counters !== own || visited[database.oid]?.database != database else { return }
      if visited.count >= Self.visitedMax { visited.remove(at: visited.startIndex) }
      visited[database.oid] = Visited(database: database, counters: own, taken: own.transactions)
    }
    return own
  }

  /// Returns the transactions since the previous call in up to `limit` databases, busiest first.
  package func takeTransactionCounts(limit: Int) -> [(database: DatabaseDescriptor, count: Int)] {
    var counts: [(database: DatabaseDescriptor, count: Int)] = []
    visited.withLock { visited in
      for entry in Array(visited.values) {
        let total = entry.counters.transactions
        // After a reset, the total is lower.
        if total > entry.taken { counts.append((entry.database, total - entry.taken)) }
        if total != entry.taken { visited[entry.database.oid]?.taken = total }
      }
    }
    return Array(counts.sorted { $0.count > $1.count }.prefix(limit))
  }

  /// Returns the rows of the report `usage`.
  package func rows(for argument: [UInt8]) -> [[UInt8]] {
    let oids = DiagnosticRequest.numbers(in: argument)
    return stride(from: 1, to: oids.count, by: 2).compactMap { position -> [UInt8]? in
      let key = Key(database: oids[position - 1], relation: oids[position])
      guard let counters = entries.withLock({ $0[key] }) else { return nil }
      var json = JSONObjectWriter()
      json.add("oid", integer: key.relation == 0 ? key.database : key.relation)
      counters.visit { name, value in json.add(name, integer: value.load(ordering: .relaxed)) }
      return json.finish()
    }
  }

  /// Performs the command `resetUsage`.
  package func reset(_ argument: [UInt8]) {
    let oids = DiagnosticRequest.numbers(in: argument)
    for (key, counters) in entries.withLock({ $0 }) where key.database == oids.first {
      if oids.count == 1 || key.relation == oids[1] {
        counters.visit { _, value in value.store(0, ordering: .relaxed) }
      }
    }
  }
}

/// The numbers of rows that a transaction has written in each table. The entries outlast the transaction, so that the next one
/// finds the tables' counters without a lock.
struct WrittenRows {
  private(set) var tables: [(oid: OID, rows: Int)] = []
  private var counters: [UsageCounters] = []
  private(set) var isEmpty = true

  /// Returns the table's counters.
  @inline(__always) mutating func add(_ rows: Int, to table: OID, findCounters: () -> UsageCounters) -> UsageCounters {
    isEmpty = false
    let position = tables.lastIndex { $0.oid == table } ?? tables.count
    if position == tables.count {
      tables.append((table, 0))
      counters.append(findCounters())
    }
    tables[position].rows += rows
    return counters[position]
  }

  func count(in table: OID) -> Int { tables.last { $0.oid == table }?.rows ?? 0 }

  /// A session that writes to many partitions starts again with no entries, because they are searched one by one.
  private static var keptTablesMax: Int { 32 }

  mutating func reset() {
    if tables.count > Self.keptTablesMax { self = WrittenRows() }
    for position in tables.indices { tables[position].rows = 0 }
    isEmpty = true
  }
}
