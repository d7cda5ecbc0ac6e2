// Little-endian, bounds-checked byte cursors for all formats. `ByteReader` reads what `ByteWriter` writes.

/// The input was truncated or invalid. Every decoder of disk or wire formats throws this error.
@usableFromInline package enum DecodeError: Error, Equatable, Sendable {
  case truncated
  case invalid(String)

  package var message: String {
    switch self {
    case .truncated: "unexpected end of data"
    case .invalid(let what): what
    }
  }
}

/// Appends little-endian numbers and byte strings to an array.
@usableFromInline package struct ByteWriter: Sendable {
  @usableFromInline package var bytes: [UInt8]

  @inlinable package init(capacity: Int = 0) {
    bytes = []
    // Reserving zero capacity would still allocate.
    if capacity > 0 { bytes.reserveCapacity(capacity) }
  }

  /// Creates a writer that appends to existing bytes.
  @inlinable package init(continuing bytes: [UInt8]) { self.bytes = bytes }

  @inlinable package var count: Int { bytes.count }

  @inlinable package mutating func write<T: FixedWidthInteger & BitwiseCopyable>(_ value: T) {
    writeFields(bytesMax: MemoryLayout<T>.size) { $0.write(value) }
  }

  /// Writes LEB128, 1 to 10 bytes.
  @inlinable package mutating func writeVarint(_ value: UInt64) {
    var rest = value
    while rest >= 0x80 {
      bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    bytes.append(UInt8(rest))
  }

  /// Writes several numbers with a single capacity check. Traps if `body` writes more than `bytesMax`.
  @inlinable @inline(__always)
  package mutating func writeFields(bytesMax: Int, _ body: (inout FieldWriter) -> Void) {
    bytes.appendFields(bytesMax: bytesMax, body)
  }

  @inlinable package mutating func writeBytes(_ source: UnsafeRawBufferPointer) { bytes.appendBytes(source) }
  @inlinable package mutating func writeBytes(_ source: [UInt8]) { bytes.append(contentsOf: source) }
  @inlinable package mutating func writeBytes(_ source: ArraySlice<UInt8>) { bytes.append(contentsOf: source) }

  /// Writes a varint length followed by the bytes.
  @inlinable package mutating func writeSized(_ source: [UInt8]) {
    writeVarint(UInt64(source.count))
    bytes.append(contentsOf: source)
  }
  @inlinable package mutating func writeSized(_ source: UnsafeRawBufferPointer) {
    writeVarint(UInt64(source.count))
    bytes.append(contentsOf: source)
  }
  @inlinable package mutating func writeSized(_ text: String) {
    writeVarint(UInt64(text.utf8.count))
    bytes.append(contentsOf: text.utf8)
  }

  /// Overwrites the integer at `offset`, which must have been written before.
  @inlinable package mutating func patch<T: FixedWidthInteger & BitwiseCopyable>(_ value: T, at offset: Int) {
    precondition(
      offset >= 0 && offset + MemoryLayout<T>.size <= bytes.count, "a patch must lie within the written bytes")
    bytes.withUnsafeMutableBytes { $0.storeBytes(of: value.littleEndian, toByteOffset: offset, as: T.self) }
  }
}

extension Array where Element == UInt8 {
  /// Appends several fields with a single capacity check. Traps if `body` writes more than `bytesMax`.
  @inlinable @inline(__always)
  package mutating func appendFields(bytesMax: Int, _ body: (inout FieldWriter) -> Void) {
    append(addingCapacity: bytesMax) { span in
      span.withUnsafeMutableBufferPointer { buffer, count in
        guard let base = buffer.baseAddress else { preconditionFailure("an array always has an address") }
        var fields = FieldWriter(base, capacity: buffer.count)
        body(&fields)
        count = fields.count
      }
    }
  }

  /// Like `append(contentsOf:)`, which costs about twice as much for a short source.
  @inlinable package mutating func appendBytes(_ source: UnsafeRawBufferPointer) {
    appendFields(bytesMax: source.count) { $0.writeBytes(source) }
  }
}

/// Writes fields in the format of `ByteWriter` into reserved memory, such as that of `appendFields`.
@usableFromInline package struct FieldWriter {
  /// The maximum size of a varint.
  @inlinable package static var varintBytesMax: Int { 10 }

  @usableFromInline let base: UnsafeMutableRawPointer
  @usableFromInline let capacity: Int
  /// The number of bytes written.
  @usableFromInline package internal(set) var count = 0

  @inlinable package init(_ base: UnsafeMutableRawPointer, capacity: Int) {
    (self.base, self.capacity) = (base, capacity)
  }

  /// The number of bytes that can still be written.
  @inlinable package var remaining: Int { capacity &- count }

  @inlinable @inline(__always) package mutating func write<T: FixedWidthInteger & BitwiseCopyable>(_ value: T) {
    precondition(MemoryLayout<T>.size <= remaining, "fields must fit in the reserved buffer")
    base.storeBytes(of: value.littleEndian, toByteOffset: count, as: T.self)
    count &+= MemoryLayout<T>.size
  }

  /// Writes the `length` least significant bytes of `word`. There must be space for all eight.
  @inlinable @inline(__always) package mutating func write(_ word: UInt64, length: Int) {
    precondition(length >= 0 && length <= 8, "a word has eight bytes")
    write(word)
    count &-= 8 &- length
  }

  @inlinable @inline(__always) package mutating func writeBytes(_ source: UnsafeRawBufferPointer) {
    guard let from = source.baseAddress else { return }
    precondition(source.count <= remaining, "fields must fit in the reserved buffer")
    (base + count).copyMemory(from: from, byteCount: source.count)
    count &+= source.count
  }

  /// Like `writeBytes`, but copies up to 16 bytes as numbers that may overlap, instead of calling the C library.
  @inlinable @inline(__always) package mutating func writeShortBytes(_ source: UnsafeRawBufferPointer) {
    let length = source.count
    guard length > 0, length <= 16 else { return writeBytes(source) }
    precondition(length <= remaining, "fields must fit in the reserved buffer")
    let target = base + count
    @inline(__always) func copy<Unit: BitwiseCopyable>(_: Unit.Type, at offset: Int) {
      target.storeBytes(
        of: source.loadUnaligned(fromByteOffset: offset, as: Unit.self), toByteOffset: offset, as: Unit.self)
    }
    if length >= 8 {
      copy(UInt64.self, at: 0)
      copy(UInt64.self, at: length &- 8)
    } else if length >= 4 {
      copy(UInt32.self, at: 0)
      copy(UInt32.self, at: length &- 4)
    } else {
      copy(UInt8.self, at: 0)
      copy(UInt8.self, at: length &>> 1)
      copy(UInt8.self, at: length &- 1)
    }
    count &+= length
  }

  @inlinable @inline(__always) package mutating func writeBytes(_ text: StaticString) {
    writeBytes(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
  }

  @inlinable @inline(__always) package mutating func writeVarint(_ value: UInt64) {
    var rest = value
    while rest >= 0x80 {
      write(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    write(UInt8(truncatingIfNeeded: rest))
  }
}

/// Reads what a `ByteWriter` wrote. It borrows a pointer, so use it only inside the `withUnsafeBytes` that provided it.
@usableFromInline package struct ByteReader {
  @usableFromInline package let base: UnsafeRawBufferPointer
  @usableFromInline package var offset: Int

  @inlinable package init(_ base: UnsafeRawBufferPointer, offset: Int = 0) {
    precondition(offset >= 0 && offset <= base.count, "a reader must start within its buffer")
    self.base = base
    self.offset = offset
  }

  @inlinable package var remaining: Int { base.count - offset }
  @inlinable package var isAtEnd: Bool { offset == base.count }

  @inlinable @inline(__always)
  package mutating func read<T: FixedWidthInteger>(_: T.Type = T.self) throws(DecodeError) -> T {
    guard remaining >= MemoryLayout<T>.size else { throw .truncated }
    let value = base.loadUnaligned(fromByteOffset: offset, as: T.self)
    offset += MemoryLayout<T>.size
    return T(littleEndian: value)
  }

  @inlinable @inline(__always) package mutating func readVarint() throws(DecodeError) -> UInt64 {
    guard offset < base.count, base[offset] < 0x80 else { return try readLongVarint() }
    offset &+= 1
    return UInt64(base[offset &- 1])
  }

  @inlinable mutating func readLongVarint() throws(DecodeError) -> UInt64 {
    var value: UInt64 = 0
    var shift: UInt64 = 0
    while true {
      let byte: UInt8 = try read()
      if shift == 63, byte > 1 { throw .invalid("varint exceeds 64 bits") }
      value |= UInt64(byte & 0x7F) << shift
      if byte < 0x80 { return value }
      shift += 7
      if shift > 63 { throw .invalid("varint exceeds 10 bytes") }
    }
  }

  /// Returns the next `count` bytes without copying.
  @inlinable @inline(__always)
  package mutating func readBytes(_ count: Int) throws(DecodeError) -> UnsafeRawBufferPointer {
    guard count >= 0, remaining >= count else { throw .truncated }
    let slice = UnsafeRawBufferPointer(rebasing: base[offset..<offset + count])
    offset += count
    return slice
  }

  /// Reads a varint length of at most `limit` and returns that many bytes without copying.
  @inlinable package mutating func readSized(limit: Int) throws(DecodeError) -> UnsafeRawBufferPointer {
    let count = try readVarint()
    guard count <= UInt64(limit) else { throw .invalid("length exceeds its limit") }
    return try readBytes(Int(count))
  }

  /// Reads a length-prefixed string. Throws if it is not valid UTF-8.
  package mutating func readText(limit: Int) throws(DecodeError) -> String {
    let raw = try readSized(limit: limit)
    guard let text = String(validating: raw, as: UTF8.self) else { throw .invalid("text is not valid UTF-8") }
    return text
  }
}

/// Decodes all of `bytes` with `body`. Throws if bytes are left over.
@inlinable package func decode<T>(
  _ bytes: [UInt8], _ body: (inout ByteReader) throws(DecodeError) -> T
) throws(DecodeError) -> T {
  let result = bytes.withUnsafeBytes { raw -> Result<T, DecodeError> in
    var reader = ByteReader(raw)
    do throws(DecodeError) {
      let value = try body(&reader)
      return reader.isAtEnd ? .success(value) : .failure(.invalid("unexpected trailing bytes"))
    } catch { return .failure(error) }
  }
  return try result.get()
}
