/// The end of an array or an object in the encoding of `DocumentPart`: the offset at which each item ends, and their number.
///
/// Invariant: the directory lies within the container, after its first byte. The offsets in it are not trusted.
@usableFromInline package struct DocumentDirectory {
  @usableFromInline let base: UnsafeRawPointer
  @usableFromInline let width: Int
  @usableFromInline package let itemCount: Int
  /// The directory's own offset, at which the last item of a valid container ends.
  @usableFromInline package let start: Int

  /// Returns the bytes of each offset in a container of this size.
  @inlinable @inline(__always) package static func offsetBytes(forSize size: Int) -> Int {
    size < 1 << 8 ? 1 : size < 1 << 16 ? 2 : 4
  }

  @inlinable @inline(__always) package init(_ container: UnsafeRawBufferPointer) throws(DocumentPart.Damage) {
    guard let base = container.baseAddress, container.count > 1 else { throw DocumentPart.Damage() }
    self.base = base
    width = Self.offsetBytes(forSize: container.count)
    itemCount = Self.number(at: base + (container.count &- width), width: width)
    start = container.count &- width &* (itemCount &+ 1)
    guard start >= 1 else { throw DocumentPart.Damage() }
  }

  @inlinable @inline(__always) package func item(_ item: Int) throws(DocumentPart.Damage) -> UnsafeRawBufferPointer {
    precondition(UInt(bitPattern: item) < UInt(bitPattern: itemCount), "the container has the item")
    return try self.item(item, from: item == 0 ? 1 : end(ofItem: item &- 1))
  }

  /// Like `item`, for a caller that visits the items in order. `offset` is 1 at first, and moves past each item.
  @inlinable @inline(__always)
  package func take(_ item: Int, at offset: inout Int) throws(DocumentPart.Damage) -> UnsafeRawBufferPointer {
    precondition(UInt(bitPattern: item) < UInt(bitPattern: itemCount), "the container has the item")
    let bytes = try self.item(item, from: offset)
    offset &+= bytes.count
    return bytes
  }

  @inlinable @inline(__always)
  func item(_ item: Int, from offset: Int) throws(DocumentPart.Damage) -> UnsafeRawBufferPointer {
    let end = end(ofItem: item)
    guard UInt(bitPattern: offset) <= UInt(bitPattern: end), end <= start else { throw DocumentPart.Damage() }
    return UnsafeRawBufferPointer(start: base + offset, count: end &- offset)
  }

  @inlinable @inline(__always) func end(ofItem item: Int) -> Int {
    Self.number(at: base + (start &+ width &* item), width: width)
  }

  @inlinable @inline(__always) static func number(at address: UnsafeRawPointer, width: Int) -> Int {
    if width == 1 { return Int(address.load(as: UInt8.self)) }
    if width == 2 { return Int(UInt16(littleEndian: address.loadUnaligned(as: UInt16.self))) }
    return Int(UInt32(littleEndian: address.loadUnaligned(as: UInt32.self)))
  }
}
