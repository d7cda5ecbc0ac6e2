/// The keys of some of a shard's latest requests.
package struct LoadSample: Sendable {
  private static let countMax = 128
  private var keys: [[UInt8]] = []
  private var seen = 0

  package init() {}

  package var isFull: Bool { keys.count == Self.countMax }

  package mutating func add(_ key: [UInt8]) {
    if isFull { keys[seen % Self.countMax] = key } else { keys.append(key) }
    seen += 1
  }

  /// The key that divides them most evenly, leaving a fifth on either side at least. It is chosen by the older half and has to hold for the
  /// newer one: nil for one hot key, and for keys that only grow.
  package var divider: [UInt8]? {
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
}
