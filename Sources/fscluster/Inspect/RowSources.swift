import Node
import Primitives
import Store
import Tables

/// Which shard of a checkpoint speaks for a row. During a merge, and where one of two neighbours lags, two of them have it: then it is the
/// newer one of those whose span has its key.
struct RowSources {
  struct Copy {
    let shard: ShardID
    var span: ShardSpan
    var version: Timestamp
  }

  private let copies: [ShardID: Copy]
  /// The shard that was last asked about.
  private var current: (shard: ShardID, own: ShardSpan, newer: [ShardSpan])?

  init(copies: [Copy]) {
    var copies = copies
    // A frozen shard still has its rows. They change no more, though its version may.
    for index in copies.indices where copies[index].span.isFrozen {
      (copies[index].span.isFrozen, copies[index].version) = (false, .zero)
    }
    self.copies = Dictionary(copies.map { ($0.shard, $0) }) { first, _ in first }
  }

  init(_ shards: [VerifyReport.Shard]) {
    self.init(
      copies: shards.compactMap {
        guard let record = try? ReplicaRecord(decoding: $0.metadata), !record.isVacant, record.configuration.isKnown
        else { return nil }
        return Copy(shard: $0.shard, span: record.span, version: record.presentVersion)
      })
  }

  /// Whether the row of this encoded key is to be taken from this shard. Fast for the rows of one shard after another.
  mutating func takes(_ key: some Collection<UInt8>, from shard: ShardID, isOfSameTable: (ShardID) -> Bool) -> Bool {
    if current?.shard != shard {
      guard let own = copies[shard] else { return true }
      let newer = copies.values.filter {
        ($0.version, $0.shard) > (own.version, shard)
          && ($0.span.holds(own.span.start) || own.span.holds($0.span.start))
          && isOfSameTable($0.shard)
      }
      current = (shard, own.span, newer.map(\.span))
    }
    return current.map { $0.own.holds(key) && !$0.newer.contains { $0.holds(key) } } ?? true
  }
}
