import Foundation
import Tables

/// A table as import and export need to know it: part of the description that the API gives. Everything else in it is the
/// server's business, so that a newer server's tables can be imported too.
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
      throw .usage("\(source) is no description of a table: \(error)", next: "Docs/API.md shows one.")
    }
  }
}
