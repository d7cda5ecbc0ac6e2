import FSNode
import FSPrimitives
import FSStore
import FSTables

/// Decides which shard of a checkpoint is authoritative for a row. Two shards can hold the same row during a merge, or
/// when one of two neighbours lags. The newer of the shards whose span contains the key wins.
struct RowSources {
  struct Copy {
    let shard: ShardID
    var span: ShardSpan
    var version: Timestamp
  }

  private let copies: [ShardID: Copy]
  /// A cache for the most recently queried shard.
  private var current: (shard: ShardID, own: ShardSpan, newer: [ShardSpan])?

  init(copies: [Copy]) {
    var copies = copies
    // A frozen shard still holds its rows. They no longer change, although the shard's version may.
    for index in copies.indices where copies[index].span.isFrozen {
      (copies[index].span.isFrozen, copies[index].version) = (false, .zero)
    }
    self.copies = Dictionary(copies.map { ($0.shard, $0) }) { first, _ in first }
  }

  init(_ shards: [VerifyReport.Shard]) {
    self.init(
      copies: shards.compactMap {
        guard let record = try? ReplicaRecord(decoding: $0.metadata), !record.isPlaceholder,
          record.configuration.isKnown
        else { return nil }
        return Copy(shard: $0.shard, span: record.span, version: record.latestVersion)
      })
  }

  /// Returns whether the checkpoint has the shard's rows.
  func has(_ shard: ShardID) -> Bool { copies[shard] != nil }

  /// Returns whether `shard` is authoritative for the encoded key. Fast if the calls are grouped by shard.
  mutating func isAuthoritative(_ key: some Collection<UInt8>, from shard: ShardID, isOfSameTable: (ShardID) -> Bool)
    -> Bool
  {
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
