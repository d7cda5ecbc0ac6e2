/// A sample of the keys in a shard's recent requests.
package struct LoadSample: Sendable {
  private static let countMax = 128
  private var keys: [[UInt8]] = []
  private var seen = 0

  package init() {}

  /// Stands for a request that would become a distributed transaction if the shard were divided.
  package static let undivided: [UInt8] = []

  package var isFull: Bool { keys.count == Self.countMax }

  package mutating func add(_ key: [UInt8]) {
    if isFull { keys[seen % Self.countMax] = key } else { keys.append(key) }
    seen += 1
  }

  /// The key that splits the sample most evenly, with at least a fifth on each side. It is chosen from the older half
  /// and validated against the newer half, so it is nil for a single hot key and for sequential keys.
  package var splitKey: [UInt8]? {
    guard isFull else { return nil }
    let ordered = keys.indices.map { keys[(seen + $0) % Self.countMax] }
    let (older, newer) = (ordered.prefix(Self.countMax / 2), ordered.suffix(Self.countMax / 2))
    func smallerSide(_ key: [UInt8], of keys: ArraySlice<[UInt8]>) -> Int {
      let before = keys.count { $0.lexicographicallyPrecedes(key) }
      return min(before, keys.count - before)
    }
    let best = older.map { (key: $0, side: smallerSide($0, of: older)) }.max { $0.side < $1.side }
    return best.flatMap { min($0.side, smallerSide($0.key, of: newer)) * 5 >= newer.count ? $0.key : nil }
  }

  /// Returns the most frequent key if its share of `load` requests per second reaches `loadMin`. Returns nil if a
  /// twentieth of the requests or more are `undivided`, because dividing the shard would slow them down.
  package func busiestKey(load: UInt64, loadMin: UInt64) -> [UInt8]? {
    guard isFull, keys.count(where: { $0 == Self.undivided }) * 20 < keys.count else { return nil }
    let best = keys.map { key in (key: key, count: keys.count { $0 == key }) }.max { $0.count < $1.count }
    return best.flatMap { load * UInt64($0.count) >= loadMin * UInt64(keys.count) ? $0.key : nil }
  }
}
