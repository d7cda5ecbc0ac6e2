import FSEncoding
import FSPrimitives

/// A leader's promise that a table will not change for a while (Docs/Internals/Leases.md).
///
///     shard | span epoch 8 | cached at 8 | floor 8
package struct TableLease: Hashable, Sendable {
  /// A period in which the table does not change. All its leases stand for the same rows.
  package struct Period: Hashable, Sendable {
    package let shard: ShardID
    /// A part of the table may have changed between a split and a merge.
    package let spanEpoch: UInt64
    /// See `TableFence.cachedAt`.
    package let cachedAt: Timestamp

    package init(shard: ShardID, spanEpoch: UInt64, cachedAt: Timestamp) {
      self.shard = shard
      self.spanEpoch = spanEpoch
      self.cachedAt = cachedAt
    }
  }

  package let period: Period
  /// The shard's latest timestamp at the grant. The table has not changed since, and the shard can still be read at it.
  package let floor: Timestamp

  package init(_ period: Period, floor: Timestamp) {
    self.period = period
    self.floor = floor
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(period.shard.rawValue)
    writer.write(period.spanEpoch)
    writer.write(period.cachedAt.rawValue)
    writer.write(floor.rawValue)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let shard = ShardID(try reader.read())
    let spanEpoch: UInt64 = try reader.read()
    period = Period(shard: shard, spanEpoch: spanEpoch, cachedAt: Timestamp(try reader.read()))
    floor = Timestamp(try reader.read())
  }
}
