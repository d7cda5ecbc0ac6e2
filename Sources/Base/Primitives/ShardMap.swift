/// A map from shard id to value, sorted by id and designed for thousands of shards.
///
/// Ids are assigned sequentially, so a shard's distance from the end can usually be computed from its id. A lookup then
/// touches one memory location, whereas `Dictionary` hashes and touches three. Below a gap in the ids, it falls back to
/// binary search.
@usableFromInline package struct ShardMap<Value> {
  /// The entries, sorted by shard.
  @usableFromInline var entries: [(shard: ShardID, value: Value)] = []

  @inlinable package init() {}

  /// The values in shard order.
  @inlinable package var values: [Value] { entries.map { $0.value } }

  /// The value for `shard`, or nil if there is none. Assigning nil removes it.
  @inlinable package subscript(shard: ShardID) -> Value? {
    get {
      let place = place(of: shard)
      return place < entries.count && entries[place].shard == shard ? entries[place].value : nil
    }
    set {
      let place = place(of: shard)
      if place < entries.count, entries[place].shard == shard { entries.remove(at: place) }
      if let newValue { entries.insert((shard, newValue), at: place) }
    }
  }

  /// Returns the position of the first entry that is not below `shard`.
  @inlinable func place(of shard: ShardID) -> Int {
    var high = entries.count - 1
    guard high >= 0, shard <= entries[high].shard else { return entries.count }
    var low = high - Int(min(UInt64(high), entries[high].shard.rawValue - shard.rawValue))
    if entries[low].shard >= shard { return low }
    while low < high {
      let middle = (low + high) / 2
      if entries[middle].shard < shard { low = middle + 1 } else { high = middle }
    }
    return low
  }
}

extension ShardMap: Sendable where Value: Sendable {}
