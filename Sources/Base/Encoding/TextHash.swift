/// The hash of `hashtext`: Bob Jenkins's lookup3, with the initial state and the last block as on a little-endian PostgreSQL.
///
/// Applications derive the keys of advisory locks and the numbers of buckets from it, so the values must be PostgreSQL's.
/// Each block of 12 bytes is added to three words of state, which are then mixed by rotations.
package struct TextHash {
  private var state: SIMD3<UInt32>

  private static let blockBytes = 12
  private static let mixingRotations: [UInt32] = [4, 6, 8, 16, 19, 4]
  private static let finalRotations: [UInt32] = [14, 11, 25, 16, 4, 14, 24]

  /// The value of `hashtextextended`. With a seed of 0, its lower half is that of `hashtext`.
  package var value: Int64 { Int64(bitPattern: UInt64(state[1]) << 32 | UInt64(state[2])) }

  package init(_ bytes: [UInt8], seed: Int64) {
    state = SIMD3(repeating: 0x9e73_5650 &+ UInt32(truncatingIfNeeded: bytes.count))
    if seed != 0 {
      state[0] &+= UInt32(truncatingIfNeeded: seed >> 32)
      state[1] &+= UInt32(truncatingIfNeeded: seed)
      mix()
    }
    let lastBlock = bytes.count - bytes.count % Self.blockBytes
    for (position, byte) in bytes.enumerated() {
      let offset = position % Self.blockBytes
      // An incomplete block skips the lowest byte of the third word.
      let place = position >= lastBlock && offset >= 8 ? offset + 1 : offset
      state[place / 4] &+= UInt32(byte) << UInt32(place % 4 * 8)
      if offset == Self.blockBytes - 1 { mix() }
    }
    for (step, bits) in Self.finalRotations.enumerated() {
      let source = state[(step + 1) % 3]
      state[(step + 2) % 3] ^= source
      state[(step + 2) % 3] &-= Self.rotated(source, by: bits)
    }
  }

  private mutating func mix() {
    for (step, bits) in Self.mixingRotations.enumerated() {
      let source = state[(step + 2) % 3]
      let next = state[(step + 1) % 3]
      state[step % 3] &-= source
      state[step % 3] ^= Self.rotated(source, by: bits)
      state[(step + 2) % 3] &+= next
    }
  }

  private static func rotated(_ word: UInt32, by bits: UInt32) -> UInt32 { word << bits | word >> (32 - bits) }
}
