import FSSQLTypes
import FoundationEssentials

extension Encodable {
  /// The stored form of a catalog row.
  package var json: [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting = .sortedKeys
    guard let data = try? encoder.encode(self) else { preconditionFailure("descriptors can be encoded") }
    return Array(data)
  }
}

extension Decodable {
  /// Throws XX001 if the row is not valid.
  package init(json: [UInt8]) throws {
    guard let value = try? JSONDecoder().decode(Self.self, from: Data(json)) else { throw SQLError.invalidCatalog }
    self = value
  }
}

extension SQLError {
  package static let invalidCatalog = SQLError(
    .dataCorrupted, "the SQL catalog contains an invalid row", hint: "Restore it from a backup.")
}
