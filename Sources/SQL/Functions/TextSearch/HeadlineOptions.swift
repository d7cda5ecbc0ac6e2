import FSSQLTypes

/// The options of `ts_headline`, such as `MaxWords=10, StartSel="<em>"`.
package struct HeadlineOptions {
  private(set) var wordsMax = 35
  private(set) var wordsMin = 15
  private(set) var shortWordBytes = 3
  private(set) var fragmentsMax = 0
  private(set) var highlightsAll = false
  private(set) var start = Array("<b>".utf8)
  private(set) var stop = Array("</b>".utf8)
  private(set) var delimiter = Array(" ... ".utf8)

  /// Throws 42601, 22023 or 22P02.
  package init(_ text: [UInt8], _ context: any TypeContext) throws {
    var scanner = TextScanner(text)
    while true {
      _ = scanner.take(while: { $0.isSpace || $0.is(",") })
      guard !scanner.isAtEnd else { break }
      guard let name = Self.takeWord(from: &scanner, until: "="), scanner.take("="),
        let value = Self.takeWord(from: &scanner, until: ",")
      else { throw SQLError(.syntaxError, "invalid parameter list format: \"\(String(utf8: text))\"") }
      try set(String(utf8: name), to: value, context)
    }
    let rules: [(holds: Bool, message: String)] = [
      (wordsMin < wordsMax, "MinWords should be less than MaxWords"), (wordsMin > 0, "MinWords should be positive"),
      (shortWordBytes >= 0, "ShortWord should be >= 0"), (fragmentsMax >= 0, "MaxFragments should be >= 0"),
    ]
    if !highlightsAll, let broken = rules.first(where: { !$0.holds }) {
      throw SQLError(.invalidParameterValue, broken.message)
    }
  }

  private static func takeWord(from scanner: inout TextScanner, until delimiter: Unicode.Scalar) -> [UInt8]? {
    scanner.skipSpaces()
    defer { scanner.skipSpaces() }
    guard !scanner.isAtEnd else { return nil }
    let quote = scanner.next
    scanner.offset += 1
    guard quote.is("\"") || quote.is("'") else {
      return [quote] + scanner.take(while: { !$0.isSpace && !$0.is(delimiter) })
    }
    var word: [UInt8] = []
    while true {
      word += scanner.take(while: { $0 != quote })
      guard scanner.take(Unicode.Scalar(quote)) else { return nil }
      guard scanner.take(Unicode.Scalar(quote)) else { return word }
      word.append(quote)
    }
  }

  private mutating func set(_ name: String, to value: [UInt8], _ context: any TypeContext) throws {
    guard value.count <= Int16.max else { throw SQLError(.invalidParameterValue, "value for \"\(name)\" is too long") }
    func integer() throws -> Int { try TextFormat.parse(value, as: .int4, context).index }
    switch name.asciiLowercased {
    case "maxwords": wordsMax = try integer()
    case "minwords": wordsMin = try integer()
    case "shortword": shortWordBytes = try integer()
    case "maxfragments": fragmentsMax = try integer()
    case "highlightall": highlightsAll = TextFormat.boolean(String(utf8: value)) == true
    case "startsel": start = value
    case "stopsel": stop = value
    case "fragmentdelimiter": delimiter = value
    default: throw SQLError(.invalidParameterValue, "unrecognized headline parameter: \"\(name)\"")
    }
  }
}
