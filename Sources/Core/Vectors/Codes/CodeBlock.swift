import FSCSIMD

/// The codes of some entries of an index, in the form in which their bounds are computed fastest. It serves any query of that index.
package struct CodeBlock: Sendable {
  package private(set) var count = 0
  /// The length of each code, without its tag.
  private(set) var codeBytes = 0
  /// The bits of sign codes in tiles (sign_codes.h), or other codes one after another.
  private(set) var bytes: [UInt8] = []
  /// For sign codes.
  private(set) var lengths: [Float] = []
  private(set) var scales: [Float] = []
  /// The entries without a code. Each has the bytes of another one in its place.
  private(set) var exceptions: [(position: Int, bound: Float)] = []

  package var byteCount: Int { 160 + bytes.count + 8 * lengths.count + 16 * exceptions.count }

  /// Reads `count` entries, which end with their codes. The words are `ByteSpan`s in the arena. Any bytes are safe.
  package init(_ words: UnsafePointer<Int64>, in arena: UnsafeRawPointer, count: Int, for query: CodeQuery) {
    self.count = count
    codeBytes = query.codeBytes
    let offsets = locateCodes(words, in: arena)
    guard exceptions.count < count else { return }
    guard query.hasSignCodes else {
      bytes.reserveCapacity(count * codeBytes)
      for offset in offsets.prefix(count) { bytes += UnsafeRawBufferPointer(start: arena + offset, count: codeBytes) }
      return
    }
    let bitBytes = codeBytes - SignCode.trailerBytes
    bytes = [UInt8](unsafeUninitializedCapacity: offsets.count * bitBytes) { buffer, initialized in
      guard let start = buffer.baseAddress else { preconditionFailure("the block has a code") }
      fs_pack_tiles(arena, offsets, offsets.count / SignCode.tileCodes, bitBytes, start)
      initialized = offsets.count * bitBytes
    }
    lengths = Self.floats(at: offsets, after: arena + bitBytes)
    scales = Self.floats(at: offsets, after: arena + bitBytes + 4)
  }

  /// Returns the offsets of the codes, padded to whole tiles. They are valid unless all entries are exceptions.
  private mutating func locateCodes(_ words: UnsafePointer<Int64>, in arena: UnsafeRawPointer) -> [Int] {
    let count = count
    let codeBytes = codeBytes
    var irregular: [(position: Int, bound: Float)] = []
    var offsets = [Int](repeating: 0, count: (count + SignCode.tileCodes - 1) / SignCode.tileCodes * SignCode.tileCodes)
    offsets.withUnsafeMutableBufferPointer { (offsets) -> Void in
      var valid = 0
      for position in 0..<count {
        let length = ByteSpan.length(words[position])
        let tagOffset = ByteSpan.offset(words[position]) &+ length &- 1
        if length > codeBytes, arena.load(fromByteOffset: tagOffset, as: UInt8.self) == CodeFormat.Tag.bounded.rawValue
        {
          valid = tagOffset &- codeBytes
          offsets[position] = valid
        } else {
          let isLast =
            length > 0 && arena.load(fromByteOffset: tagOffset, as: UInt8.self) == CodeFormat.Tag.last.rawValue
          irregular.append((position, isLast ? .infinity : -.infinity))
        }
      }
      for (position, _) in irregular { offsets[position] = valid }
      for position in count..<offsets.count { offsets[position] = valid }
    }
    exceptions = irregular
    return offsets
  }

  private static func floats(at offsets: [Int], after start: UnsafeRawPointer) -> [Float] {
    [Float](unsafeUninitializedCapacity: offsets.count) { buffer, initialized in
      for position in offsets.indices {
        buffer[position] = start.loadUnaligned(fromByteOffset: offsets[position], as: Float.self)
      }
      initialized = offsets.count
    }
  }
}
