import FSEncoding

/// An `ltree` value: a list of labels (PostgreSQL's manual, appendix F.23).
///
/// Its datum is its text with the byte 1 in place of each dot. No label has a lower byte, so datums compare label by label, and a
/// path sorts directly before its descendants.
package struct LabelPath {
  package typealias Label = ArraySlice<UInt8>

  private let bytes: [UInt8]

  package static let labelsMax = 65_535
  private static let labelCharactersMax = 1_000
  private static let separator: UInt8 = 1

  package init(_ value: Datum) { bytes = value.bytes }

  /// The labels must be valid. Throws 54000.
  package init(labels: some Collection<Label>) throws {
    try Self.check(labelCount: labels.count)
    bytes = Array(labels.joined(separator: CollectionOfOne(Self.separator)))
  }

  /// Throws 42601, 42622 or 54000.
  package init(text: [UInt8]) throws {
    var scanner = TextScanner(text)
    var count = 0
    while !scanner.isAtEnd {
      guard count == 0 || scanner.take(".") else { throw SQLError.syntax(of: .ltree, at: scanner) }
      _ = try Self.takeLabel(from: &scanner, in: .ltree)
      count += 1
    }
    try Self.check(labelCount: count)
    bytes = text.mappingBytes { $0.is(".") ? Self.separator : $0 }
  }

  package var datum: Datum { .bytes(bytes) }
  package var text: [UInt8] { bytes.mappingBytes { $0 == Self.separator ? UInt8(ascii: ".") : $0 } }
  package var labels: [Label] { bytes.split(separator: Self.separator) }
  package var count: Int { bytes.isEmpty ? 0 : 1 + bytes.count { $0 == Self.separator } }

  /// A path is its own ancestor.
  package func isAncestor(of other: LabelPath) -> Bool {
    guard other.bytes.starts(with: bytes) else { return false }
    return bytes.isEmpty || other.bytes.count == bytes.count || other.bytes[bytes.count] == Self.separator
  }

  static func check(labelCount count: Int) throws {
    guard count > labelsMax else { return }
    throw SQLError(.programLimitExceeded, "number of labels (\(count)) exceeds the maximum allowed (\(labelsMax))")
  }

  /// Takes letters, digits, underscores and hyphens from valid UTF-8. Throws 42601 if there are none, or 42622.
  static func takeLabel(from scanner: inout TextScanner, in type: SQLType) throws -> Label {
    let label = scanner.take { $0.isLetter || $0.isDigit || $0.is("_") || $0.is("-") || $0 >= 0x80 }
    guard !label.isEmpty else { throw SQLError.syntax(of: type, at: scanner) }
    guard label.count <= labelCharactersMax || label.count(where: \.startsCharacter) <= labelCharactersMax else {
      throw SQLError(SQLState("42622"), "a label can have at most \(labelCharactersMax) characters")
    }
    guard label.contains(where: { $0 >= 0x80 }) else { return label }
    var position = scanner
    position.offset = label.startIndex
    for scalar in Array(label).scalars {
      guard scalar.isASCII || scalar.properties.isAlphabetic || scalar.properties.generalCategory == .decimalNumber
      else {
        throw SQLError.syntax(of: type, at: position)
      }
      position.offset += UTF8.width(scalar)
    }
    return label
  }
}

extension SQLArray {
  /// The elements of an array of paths or of patterns. Throws 2202E or 22004.
  package var listWithoutNulls: [Datum] {
    get throws {
      guard inner.isEmpty else { throw SQLError(.arraySubscriptError, "array must be one-dimensional") }
      return try elementsWithoutNulls
    }
  }

  /// Throws 22004.
  package var elementsWithoutNulls: [Datum] {
    get throws {
      guard !elements.contains(where: \.isNull) else {
        throw SQLError(.nullValueNotAllowed, "array must not contain nulls")
      }
      return elements
    }
  }
}

extension SQLError {
  /// The error for the text of a path or a query.
  static func syntax(of type: SQLType, at scanner: TextScanner) -> SQLError {
    let character = scanner.text.prefix(scanner.offset).count(where: \.startsCharacter) + 1
    return SQLError(
      .syntaxError,
      "\(type.name) syntax error at " + (scanner.isAtEnd ? "the end of the input" : "character \(character)"))
  }
}
