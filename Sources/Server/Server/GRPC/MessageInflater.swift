import FSAPI
import FSCZlib
import FSPrimitives

/// Decompresses gRPC request messages (grpc/grpc, doc/compression.md). Responses are never compressed.
///
/// gzip expands its input up to a thousand times, so the output is bounded for each message and for each turn of the event loop.
struct MessageInflater {
  /// Once this many bytes have been inflated in one turn, further messages are rejected as overloaded.
  static let turnBytesMax = 16 << 20

  private var turn = Instant.zero
  private var turnBytes = 0

  /// Returns the uncompressed bytes of `frame`, which is compressed.
  ///
  /// - Parameters:
  ///   - encoding: The call's `grpc-encoding` header.
  ///   - bytesMax: The largest acceptable result.
  ///   - now: The time of this turn.
  /// - Throws: `not-supported` for an encoding other than gzip, `invalid-argument` for corrupt data, `too-large` or `overloaded`.
  mutating func inflate(_ frame: CallFraming.Frame, encoding: UnsafeRawBufferPointer?, bytesMax: Int, at now: Instant)
    throws(Problem) -> [UInt8]
  {
    guard let encoding, !encoding.equals("identity") else {
      throw .malformed("it is marked as compressed, but `grpc-encoding` names no compression")
    }
    guard encoding.equals("gzip") else {
      throw Problem(.notSupported, "The compression `\(encoding.text)` is not supported. Use gzip or none.")
    }
    if turn != now { (turn, turnBytes) = (now, 0) }
    guard turnBytes < Self.turnBytesMax else { throw .overloaded("too many compressed messages arrived at once") }

    var output: [UInt8] = []
    let isValid = Self.gunzip(frame.bytes, into: &output, bytesMax: bytesMax + 1)
    turnBytes += output.count
    guard output.count <= bytesMax else {
      throw Problem(.tooLarge, "This message can be at most \(bytesMax) bytes after decompression.")
    }
    guard isValid else { throw .malformed("it is not valid gzip data") }
    return output
  }

  /// Appends at most `bytesMax` bytes to `output`. Returns true if `input` was exactly one complete gzip member.
  private static func gunzip(_ input: UnsafeRawBufferPointer, into output: inout [UInt8], bytesMax: Int) -> Bool {
    // zlib keeps a pointer to the stream, which therefore must not move.
    let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
    stream.initialize(to: z_stream())
    defer { stream.deallocate() }
    let gzipWindowBits = 16 + MAX_WBITS
    var status = inflateInit2_(stream, gzipWindowBits, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
    precondition(status == Z_OK, "there is memory for a zlib stream")
    defer { inflateEnd(stream) }
    stream.pointee.next_in = input.baseAddress?.assumingMemoryBound(to: UInt8.self)
    stream.pointee.avail_in = UInt32(input.count)

    withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 32 << 10) { buffer in
      while status == Z_OK, output.count < bytesMax {
        let space = min(buffer.count, bytesMax - output.count)
        stream.pointee.next_out = buffer.baseAddress
        stream.pointee.avail_out = UInt32(space)
        status = FSCZlib.inflate(stream, Z_NO_FLUSH)
        output.append(contentsOf: UnsafeBufferPointer(rebasing: buffer[..<(space - Int(stream.pointee.avail_out))]))
      }
    }
    return status == Z_STREAM_END && stream.pointee.avail_in == 0
  }
}
