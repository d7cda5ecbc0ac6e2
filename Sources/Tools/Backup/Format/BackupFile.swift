import FSCZstd
import FSEncoding
import FSPrimitives
import FSSealing

/// The envelope of every file of a backup: compression, optional encryption and a checksum (Docs/Internals/Formats-backup.md).
///
///     "FSBK" | version 1 | encrypted 1 | content length 4 | [key id 8 | salt 32] | zstd frame | [tag 16] | CRC-32C 4
///
/// The checksum tells damage from a wrong key. The checksum and the tag also cover the file's name, so that one file
/// cannot pass for another.
enum BackupFile {
  static let version: UInt8 = 1
  /// The limit for a file and for its content.
  static let bytesMax = 256 << 20

  private static let magic = Array("FSBK".utf8)
  private static let headerBytes = 10
  private static let encryptedHeaderBytes = headerBytes + 8 + FileKey.saltBytes
  private static let checksumBytes = 4
  private static let compressionLevel: Int32 = 3

  static func encode(
    _ content: [UInt8], name: String, key: MasterKey?, salt: [UInt8] = randomBytes(FileKey.saltBytes)
  ) -> [UInt8] {
    var file = magic + [version, key == nil ? 0 : 1]
    file.appendLittleEndian(UInt32(content.count))
    if let key {
      file.appendLittleEndian(key.id)
      file += salt
      file += FileKey(key, salt: salt).seal(compress(content), associated: file + name.utf8)
    } else {
      file += compress(content)
    }
    file.appendLittleEndian(crc32c(file, after: crc32c(Array(name.utf8))))
    return file
  }

  /// Returns the content. With keys, an unencrypted file is rejected, because anyone could have written it.
  static func decode(_ file: [UInt8], name: String, keys: [MasterKey]) throws(BackupError) -> [UInt8] {
    guard file.count >= headerBytes + checksumBytes, file.starts(with: magic) else {
      throw .damaged(file: name, reason: "it is truncated, or is not a backup file")
    }
    let end = file.count - checksumBytes
    guard file.withBytes({ crc32c($0.part(0, end), after: crc32c(Array(name.utf8))) == $0.littleEndian(end) }) else {
      throw .damaged(file: name, reason: "its checksum does not match, so it was truncated or altered")
    }
    guard file[4] == version else { throw .unknownVersion(file: name, version: file[4]) }
    if file[5] == 0, !keys.isEmpty { throw .notEncrypted(file: name) }
    let frame = file[5] == 0 ? Array(file[headerBytes..<end]) : try decrypt(file[..<end], name: name, keys: keys)
    let count = Int(file.withBytes { $0.littleEndian(6, as: UInt32.self) })
    guard count <= bytesMax, let content = decompress(frame, count: count) else {
      throw .damaged(file: name, reason: "it cannot be decompressed")
    }
    return content
  }

  private static func decrypt(_ file: ArraySlice<UInt8>, name: String, keys: [MasterKey]) throws(BackupError) -> [UInt8]
  {
    guard file.count >= encryptedHeaderBytes else { throw .damaged(file: name, reason: "it is truncated") }
    let header = Array(file.prefix(encryptedHeaderBytes))
    let id: UInt64 = header.withBytes { $0.littleEndian(headerBytes) }
    guard let master = keys.first(where: { $0.id == id }) else {
      throw keys.isEmpty ? .keyRequired(id: keyName(id)) : .wrongKey(id: keyName(id))
    }
    let key = FileKey(master, salt: header.suffix(FileKey.saltBytes))
    guard let frame = key.open(file.dropFirst(header.count), associated: header + name.utf8) else {
      throw .damaged(file: name, reason: "its authentication failed, so it was altered")
    }
    return frame
  }

  private static func compress(_ content: [UInt8]) -> [UInt8] {
    [UInt8](unsafeUninitializedCapacity: ZSTD_compressBound(content.count)) { frame, count in
      count = ZSTD_compress(frame.baseAddress, frame.count, content, content.count, compressionLevel)
      precondition(ZSTD_isError(count) == 0, "compression into a buffer of the bound's size succeeds")
    }
  }

  private static func decompress(_ frame: [UInt8], count: Int) -> [UInt8]? {
    var content = [UInt8](repeating: 0, count: count)
    return ZSTD_decompress(&content, count, frame, frame.count) == count ? content : nil
  }
}
