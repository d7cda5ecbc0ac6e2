/// The kind of operation that a completion belongs to.
///
/// The ring returns the 64-bit token that was submitted with the operation: 8 bits of kind and 56 bits of index into
/// that kind's table. A slot is reused only after its operation has completed, so an index needs no generation.
package enum TokenKind: UInt8 {
  case accept = 1
  case signal
  /// The index is the connection's slot.
  case receive, send
  /// The index is the link's slot.
  case connect, linkReceive, linkSend
  /// The index is a slot in a table of `LogFiles` or `PageFile`.
  case logWrite, logRead, segment
  case pageRead, pageWrite, superblockWrite, pageGrow, pageSync
  case pageScrub, logScrub
  /// A write of the lane's manifest on a raw device.
  case manifest
  case peersWrite
  /// Background tasks have finished.
  case lookup, certificates, datacenter, failover, profile
  /// SQL sessions have returned from worker threads.
  case sessions
  /// Other lanes have sent messages.
  case lanes
}

package struct Token {
  package let rawValue: UInt64

  package init(_ kind: TokenKind, _ index: Int = 0) { rawValue = UInt64(kind.rawValue) << 56 | UInt64(index) }

  package static func kind(of rawValue: UInt64) -> TokenKind? { TokenKind(rawValue: UInt8(rawValue >> 56)) }
  package static func index(of rawValue: UInt64) -> Int { Int(rawValue & 0x00FF_FFFF_FFFF_FFFF) }
}

/// A table of operations in flight, addressed by index. The most recently freed slot is reused first.
struct SlotTable<Value> {
  private var slots: [Value?] = []
  private var free: [Int] = []
  private(set) var count = 0

  /// The index that the next `insert` will return.
  var nextIndex: Int { free.last ?? slots.count }

  mutating func insert(_ value: Value) -> Int {
    count += 1
    if let index = free.popLast() {
      slots[index] = value
      return index
    }
    slots.append(value)
    return slots.count - 1
  }

  subscript(index: Int) -> Value? {
    get { index < slots.count ? slots[index] : nil }
    set { slots[index] = newValue }
  }

  @discardableResult
  mutating func remove(_ index: Int) -> Value? {
    guard index < slots.count, let value = slots[index] else { return nil }
    slots[index] = nil
    free.append(index)
    count -= 1
    return value
  }

  /// Visits the values in slot order.
  func forEach(_ body: (Int, Value) -> Void) {
    for (index, slot) in slots.enumerated() {
      if let slot { body(index, slot) }
    }
  }
}
