import FSEncoding
import FSPrimitives
import FSTables

/// Builds the payload of a command entry: a count, a timestamp and the length-prefixed commands.
///
/// A command's position is its ordinal. Its timestamp, which is the version of the rows that it writes, is the first
/// timestamp plus the ordinal.
///
///     offset  size  field
///          0     1  format, 2
///          1     4  count of commands, at most 4 096
///          5     8  timestamp of the first command; the highest bit is set if the oracle was fenced
///         13     …  for each: length u32, bytes
package struct EntryBuilder: Sendable {
  package static let commandsMax = 4096
  /// Entries hold at most this many bytes, or one command of at most `commandBytesMax`.
  package static let bytesMax = 1 << 20
  package static let commandBytesMax = (1 << 20) + (100 << 10)
  static let headerBytes = 13
  private static let timestampOffset = 5
  /// A buffer that grew beyond this size is not reused for the next entry.
  private static let retainedBytesMax = 128 << 10

  private var writer = ByteWriter()
  package private(set) var count = 0

  package init() {}

  package var isEmpty: Bool { count == 0 }
  package var byteCount: Int { count == 0 ? 0 : writer.count }

  /// Returns false if the command must go into the next entry.
  package func canAppend(_ command: [UInt8]) -> Bool {
    precondition(command.count <= Self.commandBytesMax, "a command is checked against its limit when it is encoded")
    if count == 0 { return true }
    return count < Self.commandsMax && writer.count + 4 + command.count <= Self.bytesMax
  }

  package mutating func append(_ command: [UInt8]) {
    precondition(canAppend(command), "the caller checks that the command fits")
    if count == 0 {
      writer.bytes.reserveCapacity(Self.headerBytes + 4 + command.count)
      writer.write(EntryCursor.format)
      writer.write(UInt32(0))
      writer.write(UInt64(0))
    }
    writer.write(UInt32(command.count))
    writer.writeBytes(command)
    count += 1
  }

  /// Assigns consecutive timestamps, starting at `first`, to the commands of a finished payload.
  package static func stamp(_ payload: inout [UInt8], _ first: Timestamp, rejectsClientWrites: Bool = false) {
    let field = first.rawValue | (rejectsClientWrites ? 1 << 63 : 0)
    payload.withUnsafeMutableBytes {
      $0.storeBytes(of: field.littleEndian, toByteOffset: timestampOffset, as: UInt64.self)
    }
  }

  /// Returns the finished payload with timestamps starting at `first`.
  package mutating func finish(_ first: Timestamp) -> [UInt8] {
    var payload = finish()
    EntryBuilder.stamp(&payload, first)
    return payload
  }

  /// Returns the finished payload without timestamps, and empties the builder.
  ///
  /// Entries stay in memory for a long time, so a payload should have no spare capacity. A buffer that has grown, to
  /// twice its content at worst, is copied and then reused for the next entry.
  package mutating func finish() -> [UInt8] {
    precondition(count > 0, "an entry holds a command")
    writer.patch(UInt32(count), at: 1)
    count = 0
    if writer.bytes.capacity - writer.count <= max(16, writer.count / 8) { return takeBuffer() }
    let payload = writer.bytes.withUnsafeBytes { grown in
      [UInt8](unsafeUninitializedCapacity: grown.count) { exact, used in
        UnsafeMutableRawBufferPointer(exact).copyMemory(from: grown)
        used = grown.count
      }
    }
    if writer.bytes.capacity > Self.retainedBytesMax { writer = ByteWriter() }
    writer.bytes.removeAll(keepingCapacity: true)
    return payload
  }

  private mutating func takeBuffer() -> [UInt8] {
    defer { writer = ByteWriter() }
    return writer.bytes
  }
}

/// Iterates over the commands of an entry's payload. It keeps its position while applying is paused.
package struct EntryCursor: Sendable {
  package let payload: [UInt8]
  fileprivate static let format: UInt8 = 2

  package let count: UInt32
  /// The timestamp of the first command.
  private let first: Timestamp
  /// See `ShardMachine.rejectsClientWrites`.
  package let rejectsClientWrites: Bool
  package private(set) var ordinal: UInt32 = 0
  private var offset = EntryBuilder.headerBytes

  /// Throws if `EntryBuilder` did not produce the payload, which cannot happen for an entry of a checksummed log.
  package init(_ payload: [UInt8], skipping skipped: UInt32 = 0) throws(DecodeError) {
    self.payload = payload
    (count, first, rejectsClientWrites) = try payload.withBytes {
      raw throws(DecodeError) -> (UInt32, Timestamp, Bool) in
      var reader = ByteReader(raw)
      let format: UInt8 = try reader.read()
      guard format == EntryCursor.format else { throw .invalid("unknown entry format") }
      let count: UInt32 = try reader.read()
      guard count >= 1, count <= UInt32(EntryBuilder.commandsMax) else { throw .invalid("command count out of range") }
      let field: UInt64 = try reader.read()
      guard field << 1 > 0 else { throw .invalid("commands without timestamps") }
      return (count, Timestamp(field & ~(1 << 63)), field >> 63 == 1)
    }
    guard skipped <= count else { throw .invalid("more commands were applied than the entry has") }
    #if PLANTED_BUGS
      if PlantedBug.applyTwice.isPlanted { ordinal = skipped }
    #endif
    while ordinal < skipped { try advance() }
  }

  package var isAtEnd: Bool { ordinal == count }
  /// The timestamp of the current command.
  package var version: Timestamp { first + UInt64(ordinal) }

  /// Returns the range of the current command in the payload.
  package func current() throws(DecodeError) -> Range<Int> {
    try payload.withBytes { raw throws(DecodeError) in try command(raw) }
  }

  /// Like `current`, for a caller that already has a pointer to the payload.
  @inline(__always)
  func command(_ raw: UnsafeRawBufferPointer) throws(DecodeError) -> Range<Int> {
    guard raw.count >= offset + 4 else { throw .truncated }
    let length = Int(UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: offset, as: UInt32.self)))
    guard raw.count - offset - 4 >= length else { throw .truncated }
    return offset + 4..<offset + 4 + length
  }

  package mutating func advance() throws(DecodeError) { advance(over: try current()) }

  /// Advances past the current command, whose range is `command`.
  @inline(__always)
  mutating func advance(over command: Range<Int>) {
    offset = command.upperBound
    ordinal += 1
  }
}
