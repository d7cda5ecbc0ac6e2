import FSAdmin
import FSSchema
import FSTables
import FoundationEssentials

/// The part of a table description that import and export need. Other fields are ignored, so that the tables of a newer
/// server can be imported too.
package struct TableShape: Equatable, Codable {
  package struct Column: Equatable, Codable {
    package var name: String
    package var type: String
    var nullable: Bool?

    package init(name: String, type: String, nullable: Bool? = nil) {
      self.name = name
      self.type = type
      self.nullable = nullable
    }
  }

  package var name: String
  package var columns: [Column]
  package var primaryKey: [String]
  package var partition: String?

  package init(name: String, columns: [Column], primaryKey: [String], partition: String? = nil) {
    self.name = name
    self.columns = columns
    self.primaryKey = primaryKey
    self.partition = partition
  }

  enum CodingKeys: String, CodingKey {
    case name, columns, partition
    case primaryKey = "primary_key"
  }

  package func column(_ name: String) -> Column? { columns.first { Name($0.name) == Name(name) } }

  package static func parse(_ body: [UInt8], source: String) throws(CommandError) -> TableShape {
    do {
      return try JSONDecoder().decode(TableShape.self, from: Data(body))
    } catch {
      throw .usage("\(source) is not a valid table description: \(error)", next: "See Docs/API.md.")
    }
  }
}
