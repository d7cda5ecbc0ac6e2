// Hash partition: two bytes of a hash of a key's first value stand before it. So keys that only grow are spread, rows with the same first
// value stay together and in order, and shards are ranges as in any table.

import Primitives

extension Table {
  static let hashBytes = 2

  /// Of a key's first component, which is whole.
  func hash(ofComponents key: UnsafeRawBufferPointer) -> UInt16 {
    let end = keyComponentEnd(plans[keyColumns[0]].type, key, from: 0) ?? key.count
    return UInt16(stableHash(key.part(0, end)) >> 48)
  }

  /// Makes a key of the components that stand in `out` from `start` on.
  @inline(__always) func addHash(at start: Int, of out: inout [UInt8]) {
    guard keyOffset > 0 else { return }
    let hash = out.withBytes { self.hash(ofComponents: $0.rest(start)) }
    withUnsafeBytes(of: hash.bigEndian) { out.insert(contentsOf: $0, at: start) }
  }

  /// Where the shards begin that its description asks for, but for the first.
  package var plannedBounds: [[UInt8]] {
    let count = min(Int(description.shards), TableLimits.hashShardsMax)
    guard keyOffset > 0, count > 1 else { return [] }
    return (1..<count).map { withUnsafeBytes(of: UInt16(($0 << 16) / count).bigEndian, Array.init) }
  }
}
