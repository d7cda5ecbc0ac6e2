import FSPrimitives
import FSSchema

/// The in-memory form of `fs_shards` and `fs_jobs`, and the colocation groups. The dictionaries are never iterated.
///
/// Adding or removing a table of a shared shard changes only sorted maps, so it copies nothing large if the catalog has copies.
///
/// Invariant: each table in `parents` is either in `sharing` or in `detached`.
struct ShardDirectory {
  private(set) var records: [ShardID: ShardRecord] = [:]
  /// Each table's shards sorted by start key, including pending ones.
  private(set) var byTable: [TableID: [ShardRecord]] = [:]
  /// The parent of each table that was created in a group, including the tables that have since been detached.
  private(set) var parents = SortedMap<TableID, TableID>()
  /// Sorted by id.
  private(set) var jobs: [Job] = []
  /// By the id of the job.
  private(set) var jobTimes: [UInt64: JobTimes] = [:]
  /// The parents of the colocation groups with each name, sorted by id.
  private(set) var groups: [Name: [Table]] = [:]
  /// The tables that have shards of their own, even if only a pending one. Each id maps to itself.
  private(set) var owners = SortedMap<TableID, TableID>()
  /// The tables whose rows are in their parent's shard, by `sharingKey`.
  private var sharing = SortedMap<UInt64, TableID>()
  /// The tables that have left their parent's shard. Never iterated.
  private(set) var detached: Set<TableID> = []
  /// See `TableDescription.isSQLStorage`.
  private(set) var sqlStorageCount = 0
  /// Incremented whenever a shard is added, changed or removed.
  private(set) var generation: UInt64 = 0

  /// Returns up to `limit` of the tables in the shard of `parent` whose ids exceed `last`, sorted by id.
  func tables(sharing parent: TableID, after last: TableID, limit: Int) -> [TableID] {
    let end = Self.sharingKey(parent, TableID(.max))
    return sharing.values(from: Self.sharingKey(parent, last) + 1, limit: limit) { $0 <= end }
  }

  private static func sharingKey(_ parent: TableID, _ table: TableID) -> UInt64 {
    UInt64(parent.rawValue) << 32 | UInt64(table.rawValue)
  }

  // MARK: Tables

  mutating func add(_ table: Table) {
    let colocation = table.description.colocation
    if table.description.isSQLStorage { sqlStorageCount += 1 }
    if let colocation, colocation.parent != table.id {
      parents[table.id] = colocation.parent
      return classify(table.id)
    }
    owners[table.id] = table.id
    generation += 1
    guard let name = colocation.map({ Name($0.group) }) else { return }
    let place = groups[name]?.partition { $0.id >= table.id }
    groups[name, default: []].insert(table, at: place ?? 0)
  }

  /// Removes a table, after the records of its shards.
  mutating func remove(_ table: Table) {
    if table.description.isSQLStorage { sqlStorageCount -= 1 }
    owners[table.id] = nil
    if let parent = parents[table.id] {
      parents[table.id] = nil
      sharing[Self.sharingKey(parent, table.id)] = nil
      return
    }
    generation += 1
    guard let name = table.description.colocation.map({ Name($0.group) }) else { return }
    groups[name]?.removeAll { $0.id == table.id }
    if groups[name]?.isEmpty == true { groups[name] = nil }
  }

  /// Records where the rows of a table are, if it was created in a group.
  private mutating func classify(_ table: TableID) {
    guard let parent = parents[table] else { return }
    let shards = byTable[table] ?? []
    let isDetached = !shards.allSatisfy(\.isPending)
    owners[table] = shards.isEmpty ? nil : table
    sharing[Self.sharingKey(parent, table)] = isDetached ? nil : table
    guard isDetached != detached.contains(table) else { return }
    if isDetached { detached.insert(table) } else { detached.remove(table) }
  }

  // MARK: Shards and jobs

  mutating func set(_ record: ShardRecord) {
    remove(record.id)
    records[record.id] = record
    let place = byTable[record.table]?.partition { record.span.start.lexicographicallyPrecedes($0.span.start) }
    byTable[record.table, default: []].insert(record, at: place ?? 0)
    classify(record.table)
    generation += 1
  }

  mutating func remove(_ id: ShardID) {
    guard let old = records.removeValue(forKey: id) else { return }
    byTable[old.table]?.removeAll { $0.id == id }
    if byTable[old.table]?.isEmpty == true { byTable[old.table] = nil }
    classify(old.table)
    generation += 1
  }

  mutating func set(_ job: Job) {
    let place = jobs.partition { $0.id >= job.id }
    if place < jobs.count, jobs[place].id == job.id { jobs[place] = job } else { jobs.insert(job, at: place) }
  }

  mutating func set(_ times: JobTimes, ofJob id: UInt64) { jobTimes[id] = times }

  mutating func removeJob(_ id: UInt64) {
    jobs.removeAll { $0.id == id }
    jobTimes[id] = nil
  }
}
