import FSCZstd
import FSEncoding
import FSSchema

// A part of a large value is stored as the row of a chunk. Docs/Internals/Formats-sql.md has the layout.
//
//     method 1 | the bytes, or a zstd frame
//
// Each chunk is compressed on its own. That loses little, and bounds the time between two checks for an interruption.

private enum ChunkMethod: UInt8 {
  case plain = 0
  case zstd = 1
}

/// A value that has been cut into chunks which each fit in a leaf of the store.
struct PackedValue {
  /// The size of each part but the last, before compression.
  let chunkBytes: Int
  /// Key-value rows.
  let chunks: [[UInt8]]

  var storedBytes: Int { chunks.reduce(0) { $0 + $1.count } }
}

/// Converts parts of values to the rows of chunks. It keeps zstd's context, which costs more to create than a small part to compress.
final class ChunkEncoder {
  private let context = ZSTD_createCCtx()

  /// The fastest regular level.
  private static let level: Int32 = 1
  /// The most that the method and the key-value row add to a part.
  private static let overheadBytes = 8

  init() { precondition(context != nil, "zstd's context can be allocated") }

  deinit { ZSTD_freeCCtx(context) }

  /// Returns a key-value row. The part is compressed only if that is allowed and makes it smaller.
  func row(_ part: UnsafeRawBufferPointer, mayCompress: Bool) -> [UInt8] {
    let value = [UInt8](unsafeUninitializedCapacity: 1 + part.count) { value, count in
      let payload = UnsafeMutableRawBufferPointer(rebasing: UnsafeMutableRawBufferPointer(value)[1..<1 + part.count])
      let size = mayCompress ? compress(part, into: payload) : nil
      if size == nil { payload.copyMemory(from: part) }
      value[0] = (size == nil ? ChunkMethod.plain : ChunkMethod.zstd).rawValue
      count = 1 + (size ?? part.count)
    }
    return KeyValueTable.row(value)
  }

  /// Returns the size of the frame, or nil unless it is smaller than the part.
  private func compress(_ part: UnsafeRawBufferPointer, into frame: UnsafeMutableRawBufferPointer) -> Int? {
    let size = ZSTD_compressCCtx(context, frame.baseAddress, frame.count, part.baseAddress, part.count, Self.level)
    return ZSTD_isError(size) == 0 && size < part.count ? size : nil
  }

  /// Cuts a value into few equal parts, none of which takes more than `LargeValueSettings.leafBytes` when it is stored.
  ///
  /// The parts are compressed only if that saves an eighth, because every read pays for it. The first attempt has one part, and
  /// each further one estimates their number from the largest chunk of the previous one.
  func pack(_ value: UnsafeRawBufferPointer, mayCompress: Bool) -> PackedValue {
    let bytesMax = LargeValueSettings.leafBytes
    let plainCount = (value.count + bytesMax - 1) / bytesMax
    var count = 1
    while mayCompress {
      let packed = cut(value, into: count, mayCompress: true)
      guard packed.storedBytes <= value.count - value.count / 8 else { break }
      let largest = packed.chunks.reduce(0) { max($0, $1.count) }
      guard largest > bytesMax + Self.overheadBytes else { return packed }
      precondition(count < plainCount, "a part that fits without compression also fits with it")
      // Shorter parts compress less well.
      count = min(plainCount, count * (largest + largest / 8) / bytesMax + 1)
    }
    return cut(value, into: plainCount, mayCompress: false)
  }

  private func cut(_ value: UnsafeRawBufferPointer, into count: Int, mayCompress: Bool) -> PackedValue {
    let chunkBytes = (value.count + count - 1) / count
    let chunks = stride(from: 0, to: value.count, by: chunkBytes).map { start in
      row(value.part(start, min(chunkBytes, value.count - start)), mayCompress: mayCompress)
    }
    return PackedValue(chunkBytes: chunkBytes, chunks: chunks)
  }
}

/// Converts the rows of chunks back to parts of values. It creates zstd's context for the first compressed one.
final class ChunkDecoder {
  private var context: OpaquePointer?

  deinit { ZSTD_freeDCtx(context) }

  /// Appends the part in a key-value row. Returns false if the row is invalid, or if its part does not have this size.
  func append(_ row: UnsafeRawBufferPointer, byteCount: Int, to out: inout [UInt8]) -> Bool {
    let value = KeyValueTable.value(in: row)
    switch value.first.flatMap(ChunkMethod.init) {
    case .plain where value.count == 1 + byteCount:
      out.appendBytes(value.rest(1))
      return true
    case .zstd:
      if context == nil { context = ZSTD_createDCtx() }
      precondition(context != nil, "zstd's context can be allocated")
      let frame = value.rest(1)
      let start = out.count
      out.append(contentsOf: repeatElement(0, count: byteCount))
      return out.withUnsafeMutableBytes { all in
        let part = all.baseAddress?.advanced(by: start)
        return ZSTD_decompressDCtx(context, part, byteCount, frame.baseAddress, frame.count) == byteCount
      }
    case .plain, nil: return false
    }
  }
}
