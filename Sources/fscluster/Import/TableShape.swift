import FSSchema
import FSTables
import Foundation

/// The part of a table description that import and export need. Other fields are ignored, so that the tables of a newer
/// server can be imported too.
struct TableShape: Equatable, Codable {
  struct Column: Equatable, Codable {
    var name: String
    var type: String
    var nullable: Bool?
  }

  var name: String
  var columns: [Column]
  var primaryKey: [String]
  var partition: String?

  enum CodingKeys: String, CodingKey {
    case name, columns, partition
    case primaryKey = "primary_key"
  }

  func column(_ name: String) -> Column? { columns.first { Name($0.name) == Name(name) } }

  static func parse(_ body: [UInt8], source: String) throws(CommandError) -> TableShape {
    do {
      return try JSONDecoder().decode(TableShape.self, from: Data(body))
    } catch {
      throw .usage("\(source) is not a valid table description: \(error)", next: "See Docs/API.md.")
    }
  }
}
