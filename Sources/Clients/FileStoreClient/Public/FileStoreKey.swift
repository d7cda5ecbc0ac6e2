import FSEncoding
import FSSchema
import FSTransport
import FoundationEssentials

/// A primary key: a value of a key column's type, a composite ``FileStore/Key``, or an application type that converts
/// to one.
public protocol FileStoreKey: Sendable {
  var fileStoreKey: FileStore.Key { get }
}

extension FileStore {
  /// The values of a composite key, such as `Key("eu", 17)`. A scan bound may give only the leading values.
  public struct Key: FileStoreKey {
    private let parts: [(value: AnyValue, text: String)]

    public init(_ first: any FileStoreKey, _ others: any FileStoreKey...) {
      parts = ([first] + others).flatMap(\.fileStoreKey.parts)
    }

    fileprivate init(value: some Encodable & Sendable, text: String) { parts = [(AnyValue(value: value), text)] }

    public var fileStoreKey: Key { self }

    var inPath: String { parts.map(\.text.percentEncoded).joined(separator: ",") }
    var inQuery: String {
      String(decoding: JSONValue.array(parts.map { .string($0.text) }).bytes, as: UTF8.self).percentEncoded
    }
    var inBody: AnyValue { parts.count == 1 ? parts[0].value : AnyValue(value: parts.map(\.value)) }
  }

  /// The value of a `decimal` column. A plain `Foundation.Decimal` would be encoded as a JSON number, which can lose
  /// precision.
  public struct Decimal: Hashable, Codable, FileStoreKey {
    public var value: FoundationEssentials.Decimal

    public init(_ value: FoundationEssentials.Decimal) { self.value = value }

    public init(from decoder: any Decoder) throws {
      guard let value = FoundationEssentials.Decimal(string: try String(from: decoder)) else {
        throw DecodingError.dataCorrupted(.init(codingPath: decoder.codingPath, debugDescription: "invalid decimal"))
      }
      self.value = value
    }

    public func encode(to encoder: any Encoder) throws { try value.description.encode(to: encoder) }

    public var fileStoreKey: Key { Key(value: self, text: value.description) }
  }
}

extension String: FileStoreKey {
  public var fileStoreKey: FileStore.Key { .init(value: self, text: self) }
}

extension Int: FileStoreKey {
  public var fileStoreKey: FileStore.Key { .init(value: self, text: description) }
}

extension Int64: FileStoreKey {
  public var fileStoreKey: FileStore.Key { .init(value: self, text: description) }
}

extension Bool: FileStoreKey {
  public var fileStoreKey: FileStore.Key { .init(value: self, text: description) }
}

extension UUID: FileStoreKey {
  public var fileStoreKey: FileStore.Key { .init(value: self, text: uuidString) }
}

extension Date: FileStoreKey {
  public var fileStoreKey: FileStore.Key { .init(value: self, text: timestampText ?? "out of range") }
}

extension Data: FileStoreKey {
  public var fileStoreKey: FileStore.Key {
    .init(value: self, text: String(decoding: Base64.url.encode(Array(self)), as: UTF8.self))
  }
}
