// Splitting of a request target into path segments and query parameters, and percent-decoding. Form decoding is in
// Router+Query.swift.

import FSEncoding

/// The path and the query of a target, not decoded. Borrows the target's bytes.
struct Target {
  private(set) var segments = InlineArray<6, Range<Int>>(repeating: 0..<0)
  /// The number of segments. Only six are stored, because no valid path has more.
  private(set) var count = 0
  let bytes: UnsafeRawBufferPointer
  let query: Range<Int>
  let isWellFormed: Bool

  init(_ bytes: UnsafeRawBufferPointer) {
    self.bytes = bytes
    let end = bytes.offset(of: UInt8(ascii: "?"))
    query = min(end + 1, bytes.count)..<bytes.count
    isWellFormed = end > 0 && bytes[0] == UInt8(ascii: "/")
    guard isWellFormed else { return }
    var start = 1
    while start <= end {
      let slash = bytes.firstOffset(from: start, to: end) { $0.equal(to: UInt8(ascii: "/")) }
      if count < 6 { segments[count] = start..<slash }
      count += 1
      start = slash + 1
    }
  }

  subscript(index: Int) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: bytes[segments[index]])
  }

  /// Calls `body` with each `name=value` of the query, not decoded, until it returns false.
  func forEachParameter(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool) {
    var start = query.lowerBound
    while start < query.upperBound {
      var end = start
      var equals: Int?
      while end < query.upperBound, bytes[end] != UInt8(ascii: "&") {
        if equals == nil, bytes[end] == UInt8(ascii: "=") { equals = end }
        end += 1
      }
      if end > start {
        let name = UnsafeRawBufferPointer(rebasing: bytes[start..<(equals ?? end)])
        let value = UnsafeRawBufferPointer(rebasing: bytes[(equals.map { $0 + 1 } ?? end)..<end])
        if !body(name, value) { return }
      }
      start = end + 1
    }
  }

  var hasQuery: Bool { !query.isEmpty }
}

/// Decodes percent-encoded UTF-8. Returns nil if either encoding is invalid.
func decodedText(_ bytes: UnsafeRawBufferPointer) -> String? {
  var isPlain = true
  for byte in bytes where byte == UInt8(ascii: "%") || byte >= 0x80 { isPlain = false }
  if isPlain { return String(decoding: bytes, as: UTF8.self) }
  return Percent.decode(bytes).flatMap { String(validating: $0, as: UTF8.self) }
}
