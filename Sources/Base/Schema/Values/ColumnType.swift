/// The column types. Their raw values are part of the binary formats.
package enum ColumnType: UInt8, Sendable, CaseIterable {
  case bool = 1
  case int64 = 2
  case float64 = 3
  case decimal = 4
  case text = 5
  case bytes = 6
  case timestamp = 7
  case uuid = 8
  case json = 9

  package init?(name: String) {
    guard let type = ColumnType.allCases.first(where: { $0.name == name }) else { return nil }
    self = type
  }

  package var name: String {
    switch self {
    case .bool: "bool"
    case .int64: "int64"
    case .float64: "float64"
    case .decimal: "decimal"
    case .text: "text"
    case .bytes: "bytes"
    case .timestamp: "timestamp"
    case .uuid: "uuid"
    case .json: "json"
    }
  }

  /// The size of a cell in bytes; nil for variable-length types.
  var fixedWidth: Int? {
    switch self {
    case .bool: 1
    case .int64, .float64, .timestamp: 8
    case .uuid: 16
    case .decimal: Decimal.cellBytes
    case .text, .bytes, .json: nil
    }
  }

  /// Whether the type can be part of a primary key. json has no order, and float64 equality is error-prone.
  package var canBeKey: Bool { self != .json && self != .float64 }
}
