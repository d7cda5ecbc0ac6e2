extension SQLType {
  @inlinable package static var point: SQLType { SQLType(600) }
  @inlinable package static var polygon: SQLType { SQLType(604) }
  @inlinable package static var cube: SQLType { SQLType(15_546) }

  /// Whether the type is `point` or `polygon`. Their datums are their binary forms, and cannot be compared.
  @inlinable package var isPlanar: Bool { self == .point || self == .polygon }
}

extension TextScanner {
  /// Takes a delimiter and the spaces around it. Spaces in front are skipped even if the delimiter is missing.
  mutating func take(delimiter: Unicode.Scalar) -> Bool {
    skipSpaces()
    guard take(delimiter) else { return false }
    skipSpaces()
    return true
  }

  /// Takes the text of a number and the spaces around it. Returns nil if it is not a number. Throws 22003.
  mutating func takeCoordinate(ifSpelledAs isAllowed: ([UInt8]) -> Bool = { _ in true }) throws -> Double? {
    skipSpaces()
    let spelling = Array(take(while: { !$0.isSpace && !$0.is(",") && !$0.is(")") }))
    skipSpaces()
    guard isAllowed(spelling) else { return nil }
    do {
      return try FloatText.parse(spelling, as: .float8)
    } catch let error as SQLError where error.state == .invalidTextRepresentation {
      return nil
    }
  }
}

extension Array where Element == UInt8 {
  /// Appends numbers in parentheses.
  mutating func append(coordinates: [Double], separator: String, extraDigits: Int) {
    append(UInt8(ascii: "("))
    for (position, coordinate) in coordinates.enumerated() {
      if position > 0 { append(separator) }
      self += FloatText.format(coordinate, as: .float8, extraDigits: extraDigits)
    }
    append(UInt8(ascii: ")"))
  }
}
