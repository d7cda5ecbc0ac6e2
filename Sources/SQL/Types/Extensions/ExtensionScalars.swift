extension SQLType {
  @inlinable package static var ltree: SQLType { SQLType(15_504) }
  @inlinable package static var ltreeArray: SQLType { SQLType(15_505) }
  @inlinable package static var lquery: SQLType { SQLType(15_506) }
  @inlinable package static var lqueryArray: SQLType { SQLType(15_507) }
  @inlinable package static var ltxtquery: SQLType { SQLType(15_508) }
  /// `query_int`.
  @inlinable package static var integerQuery: SQLType { SQLType(15_510) }
  @inlinable package static var int4Array: SQLType { SQLType(1007) }

  /// Whether this is one of the three types of the extension `ltree`, or an array of one.
  @inlinable package var isOfLtree: Bool { baseOID &- Self.ltree.baseOID < 6 }

  /// Whether the type is `lquery`, `ltxtquery` or `query_int`, whose values cannot be compared.
  var isExtensionQuery: Bool { self == .lquery || self == .ltxtquery || self == .integerQuery }
  /// Whether `ExtensionScalars` has the formats of the type.
  var isExtensionScalar: Bool { self == .ltree || isExtensionQuery }
}

/// The formats of the types of `ltree` and `intarray`. The binary form of each is a version byte, followed by the text.
enum ExtensionScalars {
  private static let binaryVersion: UInt8 = 1

  static func parse(_ text: [UInt8], as type: SQLType) throws -> Datum {
    switch type {
    case .ltree: try LabelPath(text: text).datum
    case .lquery: .bytes(try PathPattern(text: text).text)
    case .ltxtquery: .bytes(try BooleanQuery<LabelPattern>(text: text).text)
    default: .bytes(try BooleanQuery<QueryInteger>(text: text).text)
    }
  }

  static func text(_ value: Datum, as type: SQLType) -> [UInt8] { type == .ltree ? LabelPath(value).text : value.bytes }

  static func appendBinary(_ value: Datum, as type: SQLType, to out: inout [UInt8]) {
    out.append(binaryVersion)
    out += text(value, as: type)
  }

  static func read(_ type: SQLType, from reader: inout BinaryReader) throws -> Datum {
    guard try reader.read(UInt8.self) == binaryVersion else { throw BinaryReader.invalid }
    return try parse(reader.readRest().validatedText(), as: type)
  }
}
