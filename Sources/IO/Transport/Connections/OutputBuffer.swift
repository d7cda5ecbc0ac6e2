import Glibc

/// A buffer of outgoing bytes, filled by TLS and HTTP/2 and sent by the ring. Its memory is reused across turns.
@usableFromInline package final class OutputBuffer {
  @exclusivity(unchecked) @usableFromInline var base: UnsafeMutableRawPointer
  @exclusivity(unchecked) @usableFromInline package private(set) var count = 0
  @exclusivity(unchecked) @usableFromInline var capacity: Int
  /// A larger allocation is freed when the buffer is emptied.
  private static let retainedBytesMax = 256 << 10

  package init(capacity: Int = 4096) {
    base = .allocate(byteCount: capacity, alignment: 16)
    self.capacity = capacity
  }

  deinit { base.deallocate() }

  package var isEmpty: Bool { count == 0 }

  /// The contents, valid until the next change.
  package var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: base, count: count) }

  package func append(_ source: UnsafeRawBufferPointer) {
    guard let start = source.baseAddress, source.count > 0 else { return }
    append(start, source.count)
  }

  package func append(_ source: UnsafeRawPointer, _ size: Int) {
    memcpy(reserve(size), source, size)
    count += size
  }

  package func append(_ source: [UInt8]) { source.withUnsafeBytes { append($0) } }

  package func append(_ text: StaticString) { append(text.utf8Start, text.utf8CodeUnitCount) }

  package func append(text: String) {
    var text = text
    text.withUTF8 { append(UnsafeRawBufferPointer($0)) }
  }

  /// Reserves `size` bytes after the contents and returns their address. Write there, then call `commit`.
  package func reserve(_ size: Int) -> UnsafeMutableRawPointer {
    if count + size > capacity { grow(to: count + size) }
    return base + count
  }

  package func commit(_ size: Int) {
    precondition(size >= 0 && count + size <= capacity, "committed bytes were reserved")
    count += size
  }

  package func removeAll() {
    count = 0
    if capacity > OutputBuffer.retainedBytesMax {
      base.deallocate()
      capacity = 4096
      base = .allocate(byteCount: capacity, alignment: 16)
    }
  }

  /// Shrinks an empty buffer to its minimum capacity.
  package func releaseSpare() {
    guard count == 0, capacity > 4096 else { return }
    base.deallocate()
    capacity = 4096
    base = .allocate(byteCount: capacity, alignment: 16)
  }

  package var heldBytes: Int { capacity }

  private func grow(to needed: Int) {
    let larger = max(needed, capacity * 2)
    let moved = UnsafeMutableRawPointer.allocate(byteCount: larger, alignment: 16)
    memcpy(moved, base, count)
    base.deallocate()
    base = moved
    capacity = larger
  }
}

/// A double buffer: one half is filled while the kernel sends the other.
package final class OutputPair {
  @exclusivity(unchecked) package private(set) var filling = OutputBuffer()
  @exclusivity(unchecked) private var sending = OutputBuffer()
  @exclusivity(unchecked) private var sent = 0

  package init() {}

  package var isSending: Bool { sent < sending.count }
  package var isEmpty: Bool { !isSending && filling.isEmpty }
  /// The number of bytes that are queued or being sent.
  package var count: Int { filling.count + sending.count - sent }

  package func releaseSpare() {
    filling.releaseSpare()
    sending.releaseSpare()
  }

  package var heldBytes: Int { filling.heldBytes + sending.heldBytes }

  /// Returns the bytes to send, or nil if there are none or a send is in progress. The bytes stay valid until `didSend`
  /// has reported all of them.
  package func take() -> UnsafeRawBufferPointer? {
    guard !isSending, !filling.isEmpty else { return nil }
    swap(&filling, &sending)
    return sending.bytes
  }

  /// Records that `count` bytes were sent. Returns the remainder, which must be sent next.
  package func didSend(_ count: Int) -> UnsafeRawBufferPointer? {
    precondition(count >= 0 && sent + count <= sending.count, "no more was sent than was taken")
    sent += count
    if sent < sending.count { return UnsafeRawBufferPointer(rebasing: sending.bytes[sent...]) }
    sending.removeAll()
    sent = 0
    return nil
  }
}

/// A growable buffer without reference counting. It is part of a stream's slot and is freed manually with it.
struct RawBlock {
  var base: UnsafeMutableRawPointer?
  var count = 0
  var capacity = 0

  var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: base, count: count) }

  mutating func append(_ source: UnsafeRawPointer, _ size: Int) {
    if size == 0 { return }
    memcpy(reserve(size), source, size)
    count += size
  }

  mutating func reserve(_ size: Int) -> UnsafeMutableRawPointer {
    if let base, count + size <= capacity { return base + count }
    let larger = max(count + size, capacity * 2, 256)
    guard let moved = realloc(base, larger) else { preconditionFailure("there is memory for a stream") }
    base = moved
    capacity = larger
    return moved + count
  }

  /// Empties the buffer, and frees its memory if the capacity exceeds the given size.
  mutating func clear(keeping capacityMax: Int) {
    count = 0
    if capacity > capacityMax { release() }
  }

  mutating func release() {
    free(base)
    base = nil
    count = 0
    capacity = 0
  }

  /// Drops the first `size` bytes.
  mutating func dropFirst(_ size: Int) {
    guard let base else { return }
    memmove(base, base + size, count - size)
    count -= size
  }
}

/// Frees memory allocated by malloc.
func freeBlock(_ block: UnsafeMutableRawPointer) { free(block) }
