import FSPrimitives
import FSSchema
import FSTables

/// The shards of a feed of all tables, for the rounds after the last creation or drop of a table. It is built once for each
/// version of the catalog, so that such a round visits only the shards that have changed.
struct FeedScope {
  /// No table was created or dropped after this timestamp.
  let stableAfter: Timestamp
  private let parts: [ShardPart]
  /// Indexes into `parts`. Never iterated.
  private let byShard: [ShardID: Int]
  /// A snapshot replaces the machine, and with it the numbering of generations.
  private let machine: ShardMachine
  private let generation: UInt64

  init(of system: ShardMachine) {
    let catalog = system.catalog
    let tables = catalog.placements(of: nil, after: .zero)
    stableAfter = tables.reduce(.zero) { max($0, $1.createdAt, $1.droppedAt ?? .zero) }
    parts = catalog.shardParts(of: tables.filter { $0.droppedAt == nil }.map(\.table))
    byShard = Dictionary(uniqueKeysWithValues: zip(parts.map(\.shard), parts.indices))
    machine = system
    generation = catalog.generation
  }

  func describes(_ system: ShardMachine) -> Bool { machine === system && generation == system.catalog.generation }

  /// Returns the spans that may have a change after the timestamp. Without a map, all of them may.
  func spans(changedAfter timestamp: Timestamp, in map: ChangeMap?) -> [ChangeSpan] {
    guard let map else { return parts.map(\.span) }
    return map.shards(changedAfter: timestamp).compactMap { byShard[$0] }.sorted().map { parts[$0].span }
  }
}

/// The rows of a feed that the catalog places in one shard.
struct ShardPart {
  let shard: ShardID
  var span: ChangeSpan
}

extension InitialPlacement {
  /// Whether the table may have changes after the timestamp that can still be read.
  func exists(after timestamp: Timestamp) -> Bool {
    !isDropping && state != .pending && droppedAt.map { $0 > timestamp } ?? true
  }
}

extension Catalog {
  /// Returns one table, or with nil all tables, as far as they exist after the timestamp.
  func placements(of only: TableID?, after timestamp: Timestamp) -> [InitialPlacement] {
    (only.map { placement($0).map { [$0] } ?? [] } ?? placements).filter {
      $0.exists(after: timestamp) && table($0.table)?.description.isParent == false
    }
  }

  /// Returns the creation of the oldest slot in the database of this one. No catalog since then lets a leader stop capturing.
  ///
  /// So a shard that an older slot has started needs no command for a new one. That matters with many colocation groups, because a
  /// subscriber creates a slot for each table. A quorum recovery can bring back a slot whose shards have stopped, so those of
  /// earlier generations do not count.
  func startOfCoverage(by slot: Subscription) -> Timestamp {
    let generation = Generation(of: slot.createdAt)
    let others = subscriptions.filter { $0.sharesDatabase(with: slot) && Generation(of: $0.createdAt) == generation }
    return others.map(\.createdAt).min() ?? slot.createdAt
  }

  /// Divides tables, which are sorted by ID, into one part for each of their shards.
  func shardParts(of tables: [TableID]) -> [ShardPart] {
    var parts: [ShardPart] = []
    var shared: [ShardID: Int] = [:]
    for table in tables {
      guard let shard = sharedShard(of: table) else {
        parts += servingShards(of: table).map {
          ShardPart(shard: $0.id, span: ChangeSpan([table], start: $0.span.start, end: $0.span.end))
        }
        continue
      }
      if let index = shared[shard] {
        parts[index].span.tables.append(table)
      } else {
        shared[shard] = parts.count
        parts.append(ShardPart(shard: shard, span: ChangeSpan([table])))
      }
    }
    return parts
  }
}
