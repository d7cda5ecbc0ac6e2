import FSCZstd
import FSEncoding
import FSSchema

/// Converts a part of a large value to the row of its chunk, and back. Docs/Internals/Formats-sql.md has the layout.
///
///     method 1 | the bytes, or a zstd frame
///
/// Each chunk is compressed on its own. That loses little, and bounds the time between two checks for an interruption.
enum ChunkCodec {
  private enum Method: UInt8 {
    case plain = 0
    case zstd = 1
  }

  /// The fastest regular level.
  private static let level: Int32 = 1

  /// Returns a key-value row. The part is compressed only if that makes it smaller.
  static func row(_ part: UnsafeRawBufferPointer) -> [UInt8] {
    let value = [UInt8](unsafeUninitializedCapacity: 1 + part.count) { value, count in
      let payload = UnsafeMutableRawBufferPointer(rebasing: UnsafeMutableRawBufferPointer(value)[1..<1 + part.count])
      let size = ZSTD_compress(payload.baseAddress, payload.count, part.baseAddress, part.count, level)
      let isSmaller = ZSTD_isError(size) == 0 && size < part.count
      if !isSmaller { payload.copyMemory(from: part) }
      value[0] = (isSmaller ? Method.zstd : Method.plain).rawValue
      count = 1 + (isSmaller ? size : part.count)
    }
    return KeyValueTable.row(value)
  }

  /// Appends the part in a key-value row. Returns false if the row is invalid, or if its part does not have this size.
  static func append(_ row: UnsafeRawBufferPointer, byteCount: Int, to out: inout [UInt8]) -> Bool {
    let value = KeyValueTable.value(in: row)
    switch value.first.flatMap(Method.init) {
    case .plain where value.count == 1 + byteCount:
      out.appendBytes(value.rest(1))
      return true
    case .zstd:
      let frame = value.rest(1)
      let start = out.count
      out.append(contentsOf: repeatElement(0, count: byteCount))
      return out.withUnsafeMutableBytes { all in
        ZSTD_decompress(all.baseAddress?.advanced(by: start), byteCount, frame.baseAddress, frame.count) == byteCount
      }
    case .plain, nil: return false
    }
  }
}
