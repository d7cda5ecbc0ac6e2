import FSTransport
import Glibc

/// One kind of request in a load. An *item* is a number that identifies the subject of a request: a key, a group of
/// keys or a client.
protocol Call: AnyObject {
  /// Fills `head` for an item and returns the body, which is valid until the next call.
  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer
  /// Throws unless the response is correct for the item.
  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse)
  /// Returns whether the item needs another request, after `check` has accepted a response.
  func continues(_ item: UInt64) -> Bool
}

extension Call {
  func continues(_ item: UInt64) -> Bool { false }
}

/// An incorrect response. The first one ends the run, because runs with errors produce no measurements.
struct UnexpectedResponse: Error, CustomStringConvertible {
  let description: String
  init(_ description: String) { self.description = description }
}

extension StaticString {
  var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: utf8Start, count: utf8CodeUnitCount) }
}

func sameBytes(_ one: UnsafeRawBufferPointer, _ other: UnsafeRawBufferPointer) -> Bool {
  guard one.count == other.count else { return false }
  guard let first = one.baseAddress, let second = other.baseAddress else { return true }
  return memcmp(first, second, one.count) == 0
}
