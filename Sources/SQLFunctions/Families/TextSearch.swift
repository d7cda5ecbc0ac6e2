import FSSQLTypes

/// Full text search with the configuration `simple`. A `tsvector` or a `tsquery` is held in its text form.
///
/// A word is a run of letters and digits, in lower case. PostgreSQL's parser also recognizes URLs, file names and the like.
package enum TextSearch {
  private static let wordBytesMax = 2_046
  private static let positionMax = 16_383
  private static let positionsPerWordMax = 255

  private static func words(in text: [UInt8], _ context: any FunctionContext) throws -> [[UInt8]] {
    // A locale that knows only ASCII treats every other character as part of a word, as in PostgreSQL.
    let knowsOnlyASCII = context.letters == .ascii
    let runs = String(utf8: text).unicodeScalars.split {
      ($0.isASCII || !knowsOnlyASCII) && !$0.properties.isAlphabetic && $0.properties.numericType != .decimal
    }
    try SQLLimits.checkArrayLength(runs.count)
    return try runs.map { run in
      try context.checkInterruptOccasionally()
      return knowsOnlyASCII ? String(run).utf8.map(\.lowercased) : Array(String(run).lowercased().utf8)
    }.filter { $0.count <= wordBytesMax }
  }

  static func vector(of text: [UInt8], _ context: any FunctionContext) throws -> Datum {
    var positions: [[UInt8]: [Int]] = [:]
    for (index, word) in try words(in: text, context).enumerated() {
      let count = positions[word]?.count ?? 0
      let last = positions[word]?.last
      let position = min(index + 1, positionMax)
      if count < positionsPerWordMax, last != position { positions[word, default: []].append(position) }
    }
    let entries = positions.sorted { $0.key.compare($1.key) < 0 }.map { word, list in
      "'\(String(utf8: word))':" + list.map(String.init).joined(separator: ",")
    }
    return .text(entries.joined(separator: " "))
  }

  static func query(of text: [UInt8], _ context: any FunctionContext) throws -> Datum {
    .text(try words(in: text, context).map { "'\(String(utf8: $0))'" }.joined(separator: " & "))
  }

  /// Returns the words of a vector or a query. No word contains a quote.
  package static func lexemes(_ value: Datum) -> [ArraySlice<UInt8>] {
    value.bytes.split(separator: UInt8(ascii: "'"), omittingEmptySubsequences: false).enumerated().filter {
      $0.offset % 2 == 1
    }
    .map(\.element)
  }

  static func matches(_ vector: Datum, _ query: Datum) -> Datum {
    let wanted = lexemes(query)
    return .bool(!wanted.isEmpty && Set(lexemes(vector)).isSuperset(of: wanted))
  }
}

extension FunctionTable {
  mutating func addTextSearchFunctions() {
    add("to_tsvector", [.regconfig, .text], .tsvector) { try TextSearch.vector(of: $0[1].bytes, $0.context) }
    add("plainto_tsquery", [.regconfig, .text], .tsquery) { try TextSearch.query(of: $0[1].bytes, $0.context) }
    add("@@", [.tsvector, .tsquery], .bool) { TextSearch.matches($0[0], $0[1]) }
    add("@@", [.tsquery, .tsvector], .bool) { TextSearch.matches($0[1], $0[0]) }
  }
}
