import FSPrimitives

/// Builds a block in a buffer: first the summaries, then the records, and finally the header and checksum.
struct BlockWriter {
  let base: UnsafeMutableRawPointer
  /// The offset at which the content must end to leave space for the tail.
  let capacity: Int
  let payloadStart: Int
  private(set) var end: Int

  /// - Parameters:
  ///   - capacity: The maximum size of the block in bytes, a multiple of the page size.
  ///   - summaries: The encoded summaries, which must fit in the block together with the header.
  init(_ buffer: UnsafeMutableRawBufferPointer, capacity: Int, summaries: [UInt8]) {
    guard let base = buffer.baseAddress, capacity <= buffer.count else {
      preconditionFailure("the buffer must hold the block")
    }
    self.base = base
    self.capacity = capacity - JournalFormat.tailBytes
    precondition(JournalFormat.headerBytes + summaries.count <= self.capacity, "header and summaries fit in the block")
    payloadStart = JournalFormat.headerBytes + summaries.count
    end = payloadStart
    summaries.withUnsafeBytes { source in
      if let from = source.baseAddress {
        (base + JournalFormat.headerBytes).copyMemory(from: from, byteCount: source.count)
      }
    }
  }

  var remainingBytes: Int { capacity - end }
  var isEmpty: Bool { end == payloadStart }

  /// Appends a record whose payload is `header.bytes` bytes of `payload`, starting at `offset`.
  mutating func append(_ header: RecordHeader, payload: [UInt8], from offset: Int = 0) {
    let count = Int(header.bytes)
    precondition(remainingBytes >= JournalFormat.recordHeaderBytes + count, "the record must fit in the block")
    precondition(offset + count <= payload.count, "the fragment must lie within the payload")
    header.encode(to: base + end)
    end += JournalFormat.recordHeaderBytes
    payload.withUnsafeBytes { source in
      if count > 0, let from = source.baseAddress { (base + end).copyMemory(from: from + offset, byteCount: count) }
    }
    end += count
  }

  mutating func appendRaw(_ bytes: [UInt8]) {
    precondition(remainingBytes >= bytes.count, "the payload must fit in the block")
    bytes.withUnsafeBytes { source in
      if let from = source.baseAddress { (base + end).copyMemory(from: from, byteCount: source.count) }
    }
    end += bytes.count
  }

  /// The bytes from the end of the records to the end of the last page.
  var padding: Range<Int> { end..<JournalFormat.roundUp(end + JournalFormat.tailBytes) }

  /// Writes the block's header and checksum. The padding must be zero.
  /// - Returns: The block's length and checksum.
  mutating func finish(_ fields: BlockHeader) -> (length: Int, checksum: UInt32) {
    let length = padding.upperBound
    var header = fields
    header.length = UInt32(length)
    header.summariesBytes = UInt32(payloadStart - JournalFormat.headerBytes)
    header.payloadBytes = UInt32(end - payloadStart)
    header.encode(to: base)
    let checksum = crc32c(UnsafeRawBufferPointer(start: base + 8, count: length - 8))
    base.storeBytes(of: checksum.littleEndian, toByteOffset: 4, as: UInt32.self)
    return (length, checksum)
  }
}
