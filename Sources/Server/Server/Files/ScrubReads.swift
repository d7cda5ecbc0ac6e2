import FSNode
import FSRing
import FSVolume

/// The scrub reads in flight for the log or the page file.
struct ScrubReads {
  private struct Item {
    let read: ScrubRead
    let buffer: IOBuffer
    var transfer: Transfer
  }

  enum Outcome {
    case inProgress
    /// The buffer may be reused afterwards.
    case bytes(ScrubRead, IOBuffer)
    case failed(ScrubRead, errno: Int32)
  }

  private let kind: TokenKind
  private var items = SlotTable<Item>()

  init(_ kind: TokenKind) { self.kind = kind }

  mutating func start(_ read: ScrubRead, _ file: FileChannel, at offset: UInt64, count: Int, _ ring: Ring) {
    let buffer = IOBuffer(count: count)
    let transfer = Transfer(reading: buffer.memory.bytes, from: file, at: offset)
    let slot = items.insert(Item(read: read, buffer: buffer, transfer: transfer))
    transfer.submit(to: ring, token: Token(kind, slot).rawValue)
  }

  mutating func completed(_ slot: Int, _ result: Int32, _ ring: Ring) -> Outcome {
    guard var item = items[slot] else { preconditionFailure("a scrubbing read in flight completed") }
    switch item.transfer.advance(result) {
    case .inProgress:
      items[slot] = item
      item.transfer.submit(to: ring, token: Token(kind, slot).rawValue)
      return .inProgress
    case .complete:
      items.remove(slot)
      return .bytes(item.read, item.buffer)
    case .failed(let errno):
      items.remove(slot)
      return .failed(item.read, errno: errno)
    }
  }

  var count: Int { items.count }
}
