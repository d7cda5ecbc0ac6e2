import Primitives

/// A shard as the catalog has it. Those of tables that were ever split are rows of `fs_shards`.
package struct ShardRecord: Hashable, Sendable {
  package var id: ShardID
  package var table: TableID
  package var span = ShardSpan()
  /// The replicas that it begins with.
  package var founders: [TableHome.Founder]
  /// The split that makes it is under way: nothing is routed there.
  package var isPending = false

  /// It has the table's number and first keys, begins empty, and lasts as long as the table.
  package var isFirst: Bool { id == table.shard }
}

extension ShardRecord {
  var key: [Value] { [.int64(Int64(id.rawValue))] }

  var row: [Value] {
    [
      .int64(Int64(table.rawValue)), .bytes(span.start), .bytes(span.end), .int64(Int64(span.epoch)),
      TableHome.column(founders), .bool(isPending),
    ]
  }

  /// Nil for what `key` and `row` never give.
  init?(key: [Value], row: [Value]) {
    guard let id = key[0].count, let table = row[0].count.flatMap(UInt32.init(exactly:)),
      case .bytes(let start) = row[1],
      case .bytes(let end) = row[2], let epoch = row[3].count, let founders = TableHome.founders(row[4])
    else { return nil }
    self.init(id: ShardID(id), table: TableID(table), founders: founders, isPending: row[5] == .bool(true))
    (span.start, span.end, span.epoch) = (start, end, epoch)
  }
}

extension Value {
  var count: UInt64? { if case .int64(let number) = self { UInt64(exactly: number) } else { nil } }
  var words: String? { if case .text(let text) = self { String(decoding: text, as: UTF8.self) } else { nil } }
}

/// The rows of `fs_shards` and `fs_jobs` in memory. Dictionaries are only looked up.
struct ShardDirectory {
  private(set) var records: [ShardID: ShardRecord] = [:]
  /// By start; those that are pending too.
  private(set) var byTable: [TableID: [ShardRecord]] = [:]
  /// By id.
  private(set) var jobs: [Job] = []

  mutating func set(_ record: ShardRecord) {
    remove(record.id)
    records[record.id] = record
    let place = byTable[record.table]?.partition { record.span.start.lexicographicallyPrecedes($0.span.start) }
    byTable[record.table, default: []].insert(record, at: place ?? 0)
  }

  mutating func remove(_ id: ShardID) {
    guard let old = records.removeValue(forKey: id) else { return }
    byTable[old.table]?.removeAll { $0.id == id }
    if byTable[old.table]?.isEmpty == true { byTable[old.table] = nil }
  }

  mutating func set(_ job: Job) {
    let place = jobs.partition { $0.id >= job.id }
    if place < jobs.count, jobs[place].id == job.id { jobs[place] = job } else { jobs.insert(job, at: place) }
  }

  mutating func removeJob(_ id: UInt64) { jobs.removeAll { $0.id == id } }
}

extension Catalog {
  /// Nil for the system's, and for one that is gone or not there yet.
  package func shard(_ id: ShardID) -> ShardRecord? {
    if let record = directory.records[id] { return record }
    guard let number = UInt32(exactly: id.rawValue), let home = home(TableID(number)) else { return nil }
    return ShardRecord(id: id, table: home.table, founders: home.founders)
  }

  package func table(of shard: ShardID) -> Table? { self.shard(shard).flatMap { table($0.table) } }

  /// In the order of their keys; pending ones too.
  package func shards(of table: TableID) -> [ShardRecord] {
    directory.byTable[table] ?? shard(table.shard).map { [$0] } ?? []
  }

  /// By table, then by key.
  package var shards: [ShardRecord] { shards { _ in true } }

  package func shards(where isWanted: (ShardID) -> Bool) -> [ShardRecord] {
    var found: [ShardRecord] = []
    for home in homes {
      if let records = directory.byTable[home.table] {
        found += records.filter { isWanted($0.id) }
      } else if isWanted(home.table.shard) {
        found.append(ShardRecord(id: home.table.shard, table: home.table, founders: home.founders))
      }
    }
    return found
  }

  /// Those that serve rows.
  package var servingShards: [ShardRecord] { shards.filter { !$0.isPending && !leaving.contains($0.table) } }

  /// False: all its rows are in its first shard.
  package func isSplit(_ table: TableID) -> Bool {
    !directory.byTable.isEmpty && directory.byTable[table]?.count ?? 1 > 1
  }

  package func shard(of table: TableID, _ place: KeyPlace) -> ShardID {
    guard let shards = directory.byTable[table] else { return table.shard }
    return shards[..<shards.partition { !place.reaches($0.span.start) }].last { !$0.isPending }?.id ?? table.shard
  }

  /// The shard that begins where this one ends.
  package func neighbour(of left: ShardRecord) -> ShardID? {
    left.span.end.isEmpty ? nil : shard(of: left.table, .at(left.span.end))
  }

  /// Those under way, and the last ones that have ended; by id.
  package var jobs: [Job] { directory.jobs }

  package func job(_ id: UInt64) -> Job? {
    jobs.dropFirst(jobs.partition { $0.id >= id }).first.flatMap { $0.id == id ? $0 : nil }
  }
}
