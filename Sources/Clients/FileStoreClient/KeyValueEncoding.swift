import FSEncoding
import FSSchema

/// Computes the start of a key in key-value storage, as `key_encoding` in a shard map describes it (Docs/API.md, "Client-side routing").
///
/// The node's `KeyCodec` defines the format. It is part of SQL, which the client does not link.
struct KeyValueEncoding: Sendable {
  private let isHashed: Bool
  /// The leading key columns. A newer node may name further types.
  private var types: [ColumnType] = []

  init(_ parts: [String]) {
    isHashed = parts.first == "hash"
    for part in parts.dropFirst(isHashed ? 1 : 0) {
      guard let type = ColumnType(name: part), [.int64, .text, .bytes, .uuid].contains(type) else { break }
      types.append(type)
    }
  }

  /// Returns the stored form of a path key, or only the start of that. Returns nil if a value is not of its type.
  func encode(path: [UInt8]) -> (bytes: [UInt8], isWhole: Bool)? {
    let values = path.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
    var key: [UInt8] = []
    for (value, type) in zip(values, types) {
      guard let text = value.withUnsafeBytes(Percent.decode), let component = Self.component(text, of: type) else {
        return nil
      }
      if isHashed, key.isEmpty { key = component.withUnsafeBytes { KeyBucket(of: $0).bytes } }
      KeyValueTable.appendKeyPart(component, to: &key)
    }
    return values.count == types.count ? (key + KeyValueTable.keyTerminator, true) : (key, false)
  }

  private static func component(_ text: [UInt8], of type: ColumnType) -> [UInt8]? {
    switch type {
    case .int64: Int64(String(decoding: text, as: UTF8.self)).map(component(integer:))
    case .bytes: text.withUnsafeBytes(Base64.lenientURL.decode).map(component(string:))
    case .uuid: Hex.decode(text.filter { $0 != UInt8(ascii: "-") }).map(component(string:))
    default: component(string: text)
    }
  }

  private static func component(integer: Int64) -> [UInt8] {
    let count = 8 - (integer < 0 ? ~integer : integer).leadingZeroBitCount / 8
    let digits: [UInt8] = withUnsafeBytes(of: integer.bigEndian) { Array($0.suffix(count)) }
    return [UInt8(integer < 0 ? 0x7F - count : 0x80 + count)] + digits
  }

  private static func component(string: [UInt8]) -> [UInt8] {
    var bytes: [UInt8] = [0x80]
    for byte in string {
      if byte <= 1 { bytes += [1, byte + 2] } else { bytes.append(byte) }
    }
    return bytes + [1, 1]
  }
}
