import FSAPI
import FSPrimitives

/// The value of `if-none-match` on a GET or HEAD: `*` or a list of entity tags (RFC 9110, sections 8.8.3 and 13.1.2).
///
/// Borrows the bytes of the header.
enum EntityTagList {
  case any
  /// The text between the quotes of each tag. The `W/` prefix is dropped, because `if-none-match` uses weak comparison.
  case tags([UnsafeRawBufferPointer])

  /// Returns nil if the value is malformed.
  init?(_ value: UnsafeRawBufferPointer) {
    if value.equals("*") {
      self = .any
      return
    }
    let (quote, comma) = (UInt8(ascii: "\""), UInt8(ascii: ","))
    func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 }
    var tags: [UnsafeRawBufferPointer] = []
    var rest = value[...]
    while true {
      // A list may have empty elements (section 5.6.1.2).
      rest = rest.drop { isSpace($0) || $0 == comma }
      if rest.isEmpty { break }
      if rest.starts(with: "W/".utf8) { rest = rest.dropFirst(2) }
      guard rest.first == quote, let end = rest.dropFirst().firstIndex(of: quote) else { return nil }
      tags.append(UnsafeRawBufferPointer(rebasing: value[rest.startIndex + 1..<end]))
      rest = value[(end + 1)...].drop(while: isSpace)
      guard rest.isEmpty || rest.first == comma else { return nil }
    }
    self = .tags(tags)
  }

  /// Returns whether the client already has this version of the row, so that the response is 304.
  func matches(_ version: Timestamp) -> Bool {
    guard case .tags(let tags) = self else { return true }
    let digits = String(version.rawValue).utf8
    return tags.contains { $0.elementsEqual(digits) }
  }
}

extension Reply {
  /// Whether this is a row whose etag an `if-none-match` header matches.
  func matches(ifNoneMatch header: UnsafeRawBufferPointer?) -> Bool {
    guard outcome == .result, let etag, let header else { return false }
    return EntityTagList(header)?.matches(etag) == true
  }
}
