import FSSQLTypes
import FSSchema

/// The description of typed storage within a descriptor. It is encoded as a string with the row API's JSON for it.
struct StoredDescription {
  let table: Table
}

extension StoredDescription: Codable {
  init(from decoder: any Decoder) throws {
    table = Table(try TableDescription.parse(Array(String(from: decoder).utf8)))
  }

  func encode(to encoder: any Encoder) throws {
    var json: [UInt8] = []
    table.description.appendJSON(to: &json)
    try String(utf8: json).encode(to: encoder)
  }
}
