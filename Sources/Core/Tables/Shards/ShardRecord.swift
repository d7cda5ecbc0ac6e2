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

  /// Changes whenever `shards` does. Creating or dropping a table in a shared shard leaves it unchanged.
  package var shardsGeneration: UInt64 { directory.generation }

  /// All user shards, sorted by table and then by key.
  package var shards: [ShardRecord] { shards { _ in true } }

  package func shards(where isWanted: (ShardID) -> Bool) -> [ShardRecord] {
    var found: [ShardRecord] = []
    for table in directory.owners.values {
      if let records = directory.byTable[table] {
        found += records.filter { isWanted($0.id) }
      } else if isWanted(table.shard), let placement = placement(table) {
        found.append(ShardRecord(id: table.shard, table: table, initialVoters: placement.initialVoters))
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
