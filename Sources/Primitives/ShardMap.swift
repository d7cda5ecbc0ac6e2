/// A value for each of thousands of shards, in the order of their numbers.
///
/// Numbers are given out one after the other, so a shard mostly stands as far from the end as its number says: a lookup then touches one
/// place in memory, where `Dictionary` hashes and touches three. Below a gap it is a binary search.
@usableFromInline package struct ShardMap<Value> {
  /// Ascending.
  @usableFromInline var entries: [(shard: ShardID, value: Value)] = []

  @inlinable package init() {}

  /// By ascending shard.
  @inlinable package var values: [Value] { entries.map { $0.value } }

  /// Nil where there is none; setting nil removes it.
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

  /// Of the first entry that is not below `shard`.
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
