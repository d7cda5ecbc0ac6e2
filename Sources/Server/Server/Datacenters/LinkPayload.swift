import FSCZstd

/// Compresses the responses of a link. Each is one Zstandard frame (RFC 8878) that states the size of its content.
enum LinkPayload {
  /// A response ends with the page that reaches `ChangeSettings.linkPageBytes`.
  static let bytesMax = 32 << 20
  /// The node's thread compresses, so speed matters most.
  private static let level: Int32 = 1

  static func compressed(_ bytes: [UInt8]) -> [UInt8] {
    [UInt8](unsafeUninitializedCapacity: ZSTD_compressBound(bytes.count)) { frame, count in
      count = ZSTD_compress(frame.baseAddress, frame.count, bytes, bytes.count, level)
      precondition(ZSTD_isError(count) == 0, "the buffer holds any result")
    }
  }

  /// Returns nil if the frame is malformed or too large.
  static func decompressed(_ frame: [UInt8]) -> [UInt8]? {
    // The error codes exceed the limit.
    guard case let size = ZSTD_getFrameContentSize(frame, frame.count), size <= bytesMax else { return nil }
    var bytes = [UInt8](repeating: 0, count: Int(size))
    return ZSTD_decompress(&bytes, Int(size), frame, frame.count) == size ? bytes : nil
  }
}
