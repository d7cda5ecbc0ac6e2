// Hash partitioning prefixes each key with a two-byte hash of its first value. This spreads monotonically increasing
// keys, keeps rows with the same first value together and in order, and lets shards be key ranges as in any other
// table.

import FSEncoding

extension Table {
  static let hashBytes = 2

  /// Returns the hash of the key's first component, which must be complete.
  package func hash(ofComponents key: UnsafeRawBufferPointer) -> UInt16 {
    let end = keyComponentEnd(plans[keyColumns[0]].type, key, from: 0) ?? key.count
    return UInt16(stableHash(key.part(0, end)) >> 48)
  }

  /// Inserts the hash prefix before the components that begin at `start` in `out`.
  @inline(__always) func addHash(at start: Int, of out: inout [UInt8]) {
    guard keyOffset > 0 else { return }
    let hash = out.withBytes { self.hash(ofComponents: $0.rest(start)) }
    withUnsafeBytes(of: hash.bigEndian) { out.insert(contentsOf: $0, at: start) }
  }

  /// The start keys of the shards that the description requests, excluding the first shard.
  package var plannedBounds: [[UInt8]] {
    let count = min(Int(description.shards), TableLimits.hashShardsMax)
    guard count > 1 else { return [] }
    guard keyOffset > 0 else { return (1..<count).map { KeyBucket(number: $0 * KeyBucket.count / count).bytes } }
    return (1..<count).map { withUnsafeBytes(of: UInt16(($0 << 16) / count).bigEndian, Array.init) }
  }
}
