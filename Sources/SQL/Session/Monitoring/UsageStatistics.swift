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

  /// Returns the rows of the report `usage`. A database has a second one, with the sums over its relations.
  package func rows(for argument: [UInt8]) -> [[UInt8]] {
    let oids = DiagnosticRequest.numbers(in: argument)
    let keys = stride(from: 1, to: oids.count, by: 2).map { Key(database: oids[$0 - 1], relation: oids[$0]) }
    let sums = sumsOverRelations(of: keys.filter { $0.relation == 0 }.map { $0.database })
    var rows: [[UInt8]] = []
    for key in keys {
      for case let counters? in [entries.withLock { $0[key] }, key.relation == 0 ? sums[key.database] : nil] {
        var json = JSONObjectWriter()
        json.add("oid", integer: key.relation == 0 ? key.database : key.relation)
        counters.visit { name, value in json.add(name, integer: value.load(ordering: .relaxed)) }
        rows.append(json.finish())
      }
    }
    return rows
  }

  /// The result is never iterated.
  private func sumsOverRelations(of databases: [OID]) -> [OID: UsageCounters] {
    guard !databases.isEmpty else { return [:] }
    var sums: [OID: UsageCounters] = [:]
    for database in databases { sums[database] = UsageCounters() }
    for (key, counters) in entries.withLock({ $0 }) where key.relation != 0 {
      sums[key.database]?.addRows(of: counters)
    }
    return sums
  }

  /// Performs the command `resetUsage`.
  package func reset(_ argument: [UInt8]) {
    let oids = DiagnosticRequest.numbers(in: argument)
    for (key, known) in entries.withLock({ $0 }) where key.database == oids.first {
      guard oids.count == 1 || key.relation == oids[1] && key.relation != 0 else { continue }
      // The database's totals include the rows of a relation that is reset by itself.
      if oids.count > 1 { counters(of: 0, in: key.database).addRows(of: known) }
      known.visit { _, value in value.store(0, ordering: .relaxed) }
    }
  }
}

/// The numbers of rows that a transaction has written in each table. The entries outlast the transaction, so that the next one
/// finds the tables' counters without a lock.
struct WrittenRows {
  private(set) var tables: [(oid: OID, rows: Int)] = []
  /// For each of `tables`. The other rows have been updated.
  private var details: [(counters: UsageCounters, inserts: Int, deletes: Int)] = []
  private(set) var isEmpty = true

  /// Also adds the rows to the table's counters.
  @inline(__always) mutating func add(
    inserts: Int = 0, updates: Int = 0, deletes: Int = 0, to table: OID, findCounters: () -> UsageCounters
  ) {
    isEmpty = false
    let position = tables.lastIndex { $0.oid == table } ?? tables.count
    if position == tables.count {
      tables.append((table, 0))
      details.append((findCounters(), 0, 0))
    }
    tables[position].rows += inserts + updates + deletes
    let counters = details[position].counters
    if updates > 0 { counters.updates.wrappingAdd(updates, ordering: .relaxed) }
    if inserts > 0 {
      details[position].inserts += inserts
      counters.inserts.wrappingAdd(inserts, ordering: .relaxed)
    }
    if deletes > 0 {
      details[position].deletes += deletes
      counters.deletes.wrappingAdd(deletes, ordering: .relaxed)
    }
  }

  func changes(in table: OID) -> (inserts: Int, updates: Int, deletes: Int) {
    guard let position = tables.lastIndex(where: { $0.oid == table }) else { return (0, 0, 0) }
    let (_, inserts, deletes) = details[position]
    return (inserts, tables[position].rows - inserts - deletes, deletes)
  }

  func count(in table: OID) -> Int { tables.last { $0.oid == table }?.rows ?? 0 }

  /// A session that writes to many partitions starts again with no entries, because they are searched one by one.
  private static var keptTablesMax: Int { 32 }

  mutating func reset() {
    if tables.count > Self.keptTablesMax { self = WrittenRows() }
    for position in tables.indices where tables[position].rows > 0 {
      tables[position].rows = 0
      details[position].inserts = 0
      details[position].deletes = 0
    }
    isEmpty = true
  }
}
