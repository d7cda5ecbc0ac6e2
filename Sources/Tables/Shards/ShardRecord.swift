import FSPrimitives
import FSSchema

/// The catalog's record of a shard. It is stored in `fs_shards` once the shard has taken part in a split or a detach.
package struct ShardRecord: Hashable, Sendable {
  package var id: ShardID
  package var table: TableID
  package var span = ShardSpan()
  /// The shard's first replicas.
  package var initialVoters: [InitialPlacement.InitialVoter]
  /// Whether the split that creates this shard is still in progress. No requests are routed to a pending shard.
  package var isPending = false

  /// Whether an operator asked for the split that created this shard. It is then never merged automatically.
  package var isManual = false

  /// Whether the shard is created with its table. Any other shard gets its rows from a split or a detach.
  package var startsEmpty: Bool { id == table.shard }
  /// Whether the shard has the table's lowest keys. It lives as long as the table.
  package var isFirst: Bool { span.start.isEmpty }
}

extension ShardRecord {
  var key: [Value] { [.int64(Int64(id.rawValue))] }

  var row: [Value] {
    [
      .int64(Int64(table.rawValue)), .bytes(span.start), .bytes(span.end), .int64(Int64(span.epoch)),
      InitialPlacement.column(initialVoters), .bool(isPending), .bool(isManual),
    ]
  }

  /// Decodes a row. Returns nil if it is malformed.
  init?(key: [Value], row: [Value]) {
    guard let id = key[0].count, let table = row[0].count.flatMap(UInt32.init(exactly:)),
      case .bytes(let start) = row[1],
      case .bytes(let end) = row[2], let epoch = row[3].count,
      let initialVoters = InitialPlacement.initialVoters(row[4])
    else { return nil }
    self.init(id: ShardID(id), table: TableID(table), initialVoters: initialVoters, isPending: row[5] == .bool(true))
    (span.start, span.end, span.epoch, isManual) = (start, end, epoch, row[6] == .bool(true))
  }
}

extension Value {
  var count: UInt64? { if case .int64(let number) = self { UInt64(exactly: number) } else { nil } }
  var stringValue: String? { if case .text(let text) = self { String(decoding: text, as: UTF8.self) } else { nil } }
}

/// The in-memory form of `fs_shards` and `fs_jobs`, and the colocation groups. The dictionaries are never iterated.
struct ShardDirectory {
  private(set) var records: [ShardID: ShardRecord] = [:]
  /// Each table's shards sorted by start key, including pending ones.
  private(set) var byTable: [TableID: [ShardRecord]] = [:]
  /// Sorted by id.
  private(set) var jobs: [Job] = []
  /// The parent of each colocation group, sorted by id.
  private(set) var groups: [Table] = []
  /// The parent of each table that was created in a group, and the tables of each parent, sorted by id. Both include
  /// the tables that have since been detached.
  private(set) var parents: [TableID: TableID] = [:]
  private(set) var children: [TableID: [TableID]] = [:]

  mutating func addColocated(_ table: Table) {
    guard let parent = table.description.colocation?.parent else { return }
    guard parent != table.id else { return groups.insert(table, at: groups.partition { $0.id >= parent }) }
    parents[table.id] = parent
    let place = children[parent]?.partition { $0 >= table.id }
    children[parent, default: []].insert(table.id, at: place ?? 0)
  }

  mutating func removeColocated(_ id: TableID) {
    guard let parent = parents.removeValue(forKey: id) else { return groups.removeAll { $0.id == id } }
    children[parent]?.removeAll { $0 == id }
    if children[parent]?.isEmpty == true { children[parent] = nil }
  }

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
  /// Returns a shard's record, or nil for the system shard and for shards that do not exist.
  package func shard(_ id: ShardID) -> ShardRecord? {
    if let record = directory.records[id] { return record }
    guard let number = UInt32(exactly: id.rawValue), let placement = placement(TableID(number)),
      directory.parents[placement.table] == nil
    else { return nil }
    return ShardRecord(id: id, table: placement.table, initialVoters: placement.initialVoters)
  }

  package func table(of shard: ShardID) -> Table? { self.shard(shard).flatMap { table($0.table) } }

  /// Returns a table's own shards in key order, including pending ones. A shared shard belongs to the group's parent.
  package func shards(of table: TableID) -> [ShardRecord] {
    directory.byTable[table] ?? shard(table.shard).map { [$0] } ?? []
  }

  /// All user shards, sorted by table and then by key.
  package var shards: [ShardRecord] { shards { _ in true } }

  package func shards(where isWanted: (ShardID) -> Bool) -> [ShardRecord] {
    var found: [ShardRecord] = []
    for placement in placements {
      if let records = directory.byTable[placement.table] {
        found += records.filter { isWanted($0.id) }
      } else if directory.parents[placement.table] == nil, isWanted(placement.table.shard) {
        found.append(
          ShardRecord(id: placement.table.shard, table: placement.table, initialVoters: placement.initialVoters))
      }
    }
    return found
  }

  /// The shards that serve rows.
  package var servingShards: [ShardRecord] { shards.filter { !$0.isPending && !dropping.contains($0.table) } }

  /// Whether the table has more than one shard.
  package func isSplit(_ table: TableID) -> Bool {
    !directory.byTable.isEmpty && directory.byTable[table]?.count ?? 1 > 1
  }

  /// Returns the shards that serve a table's rows, in key order.
  package func servingShards(of table: TableID) -> [ShardRecord] {
    sharedShard(of: table).flatMap(shard).map { [$0] } ?? shards(of: table).filter { !$0.isPending }
  }

  /// Returns the shard with the table's lowest keys, which has all of them unless the table is split.
  @inline(__always) package func firstShard(of table: TableID) -> ShardID {
    directory.byTable.isEmpty && directory.parents.isEmpty ? table.shard : shard(of: table, .at([]))
  }

  package func shard(of table: TableID, _ place: KeyPlace) -> ShardID {
    let own = directory.byTable[table].flatMap { shards in
      shards[..<shards.partition { !place.reaches($0.span.start) }].last { !$0.isPending }
    }
    return own?.id ?? (directory.parents[table] ?? table).shard
  }

  /// Returns the shard that starts where `left` ends.
  package func neighbour(of left: ShardRecord) -> ShardID? {
    left.span.end.isEmpty ? nil : shard(of: left.table, .at(left.span.end))
  }

  /// The running jobs and the most recently finished ones, sorted by id.
  package var jobs: [Job] { directory.jobs }

  package func job(_ id: UInt64) -> Job? {
    jobs.dropFirst(jobs.partition { $0.id >= id }).first.flatMap { $0.id == id ? $0 : nil }
  }
}
