import Glibc

/// Fast byte operations for unoptimized test builds, where the standard library's generic algorithms work byte by byte
/// and some allocate for each byte.
extension [UInt8] {
  package mutating func overwrite(at offset: Int, with source: UnsafeRawBufferPointer) {
    withUnsafeMutableBytes {
      UnsafeMutableRawBufferPointer(rebasing: $0[offset..<offset + source.count]).copyMemory(from: source)
    }
  }

  /// Fills all of `target`.
  package func read(at offset: Int, into target: UnsafeMutableRawBufferPointer) {
    withUnsafeBytes { target.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[offset..<offset + target.count])) }
  }

  /// Returns whether this array lexicographically precedes `other`.
  package func precedes(_ other: [UInt8]) -> Bool {
    let order = memcmp(self, other, Swift.min(count, other.count))
    return order == 0 ? count < other.count : order < 0
  }

  package func isEqual(to other: [UInt8]) -> Bool { count == other.count && memcmp(self, other, count) == 0 }
}

extension UnsafeRawBufferPointer {
  /// Returns whether the buffer contains the UTF-8 of `text`, which must not be empty.
  package func contains(text: String) -> Bool {
    let wanted = Array(text.utf8)
    guard var place = baseAddress, count >= wanted.count else { return false }
    let end = place + (count - wanted.count + 1)
    while let found = memchr(place, Int32(wanted[0]), end - place) {
      if memcmp(found, wanted, wanted.count) == 0 { return true }
      place = UnsafeRawPointer(found) + 1
    }
    return false
  }
}
