import FSTransport

/// The parts of a request that the router needs, borrowed for the duration of routing.
///
/// The server builds it from a `RequestView`; tests build it from literals.
package struct RequestHead {
  package var method = HTTPMethod.get
  /// The path and query, percent-encoded as sent.
  package var target = UnsafeRawBufferPointer(start: nil, count: 0)
  package var body = UnsafeRawBufferPointer(start: nil, count: 0)
  package var contentType: UnsafeRawBufferPointer?
  package var accept: UnsafeRawBufferPointer?
  package var ifMatch: UnsafeRawBufferPointer?
  package var ifNoneMatch: UnsafeRawBufferPointer?
  package var timeout: UnsafeRawBufferPointer?
  package var read: UnsafeRawBufferPointer?
  package var route: UnsafeRawBufferPointer?
  package var transaction: UnsafeRawBufferPointer?
  package var lock: UnsafeRawBufferPointer?
  package var idempotencyKey: UnsafeRawBufferPointer?
  package var sequence: UnsafeRawBufferPointer?
  package var unknownHeader: UnsafeRawBufferPointer?
  /// A known header that appeared more than once.
  package var repeated: KnownHeader?

  package init() {}

  init(_ view: RequestView) {
    method = view.method
    target = view.path
    body = view.body
    contentType = view.header(.contentType)
    accept = view.header(.accept)
    ifMatch = view.header(.ifMatch)
    ifNoneMatch = view.header(.ifNoneMatch)
    timeout = view.header(.fsTimeout)
    read = view.header(.fsRead)
    route = view.header(.fsRoute)
    transaction = view.header(.fsTransaction)
    lock = view.header(.fsLock)
    idempotencyKey = view.header(.idempotencyKey)
    sequence = view.header(.fsSequence)
    unknownHeader = view.unknownFSHeader
    repeated = view.repeatedHeader
  }
}

extension UnsafeRawBufferPointer {
  func starts(with text: StaticString) -> Bool {
    guard count >= text.utf8CodeUnitCount else { return false }
    for i in 0..<text.utf8CodeUnitCount where self[i] != text.utf8Start[i] { return false }
    return true
  }

  /// Returns whether the bytes contain `text`, ignoring case.
  func containsIgnoringCase(_ text: StaticString) -> Bool {
    let size = text.utf8CodeUnitCount
    guard count >= size else { return false }
    for start in 0...(count - size) {
      var i = 0
      while i < size, lowercased(self[start + i]) == text.utf8Start[i] { i += 1 }
      if i == size { return true }
    }
    return false
  }

  private func lowercased(_ byte: UInt8) -> UInt8 { byte >= 0x41 && byte <= 0x5A ? byte | 0x20 : byte }

  /// The bytes as text for error messages: truncated, and with invalid UTF-8 replaced.
  var text: String { String(decoding: prefix(128), as: UTF8.self) }

  /// The value of 1 to 18 decimal digits, or nil for anything else.
  var decimal: UInt64? {
    guard count > 0, count <= 18 else { return nil }
    var value: UInt64 = 0
    for byte in self {
      guard byte >= 0x30, byte <= 0x39 else { return nil }
      value = value * 10 + UInt64(byte - 0x30)
    }
    return value
  }
}
