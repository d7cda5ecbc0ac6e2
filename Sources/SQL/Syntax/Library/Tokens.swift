import FSCPgQuery
import FSSQLTypes

/// The tokens of valid SQL, without its comments.
package struct Tokens {
  package private(set) var list: [(range: Range<Int>, kind: PgQuery__Token)] = []
  /// The scanner's message, if it has rejected the text. The list is then empty.
  package private(set) var failure: String?

  package init(_ text: [UInt8]) {
    guard !NestingEstimate.isSlowToScan(text) else {
      failure = NestingEstimate.slowScanMessage
      return
    }
    scan(text, as: LongStrings(in: text).markedText)
  }

  /// `marked` is the `LongStrings.markedText` of a text that is not slow to scan.
  init(_ text: [UInt8], marked: [UInt8]) { scan(text, as: marked) }

  private mutating func scan(_ text: [UInt8], as marked: [UInt8]) {
    ParserThread.initializeIfNeeded()
    let scanned = CriticalSection.run { fs_pg_scan(marked) }
    guard let items = scanned.items else {
      failure = Self.reasonForRejecting(marked)
      return
    }
    defer { free(items) }
    list.reserveCapacity(scanned.count)
    for position in 0..<scanned.count {
      let token = items[position]
      guard token.kind != PG_QUERY__TOKEN__C_COMMENT, token.kind != PG_QUERY__TOKEN__SQL_COMMENT else { continue }
      // The scanner's end is not reliable for every kind of literal, so a token extends to the next one.
      var end = position + 1 < scanned.count ? Int(items[position + 1].start) : text.count
      while end > token.start + 1, text[end - 1].isSpace { end -= 1 }
      list.append((Int(token.start)..<end, token.kind))
    }
  }

  private static func reasonForRejecting(_ marked: [UInt8]) -> String {
    let result = CriticalSection.run { pg_query_scan(marked) }
    defer { CriticalSection.run { pg_query_free_scan_result(result) } }
    return result.error.map { String(cString: $0.pointee.message) } ?? "out of memory"
  }

  /// Returns the names that the tokens of a text would be if they were identifiers.
  package static func identifiers(in source: String) -> [String] {
    let text = Array(source.utf8)
    return Tokens(text).list.flatMap { Quoting.identifiers(in: String(utf8: text[$0.range]), separator: ".") ?? [] }
  }

  func first(_ kind: PgQuery__Token, from start: Int = 0) -> Int? { list[start...].firstIndex { $0.kind == kind } }

  /// Returns the position after the name, with its qualifiers, that starts with this token.
  func end(ofNameAt start: Int) -> Int {
    var end = start + 1
    while end + 1 < list.count, list[end].kind == PG_QUERY__TOKEN__ASCII_46 { end += 2 }
    return end
  }

  /// Returns the position of the token that starts at this offset.
  func position(at location: Int) -> Int? {
    var first = 0
    var end = list.count
    while first < end {
      let middle = (first + end) / 2
      if list[middle].range.lowerBound < location { first = middle + 1 } else { end = middle }
    }
    return first < list.count && list[first].range.lowerBound == location ? first : nil
  }

  /// Returns nil after the last token.
  func kind(at position: Int) -> PgQuery__Token? { position < list.count ? list[position].kind : nil }

  /// Returns the bytes of the string constant that starts at this offset, including a clause UESCAPE.
  package func rangeOfString(at location: Int) -> Range<Int>? {
    guard let first = position(at: location),
      list[first].kind == PG_QUERY__TOKEN__SCONST || list[first].kind == PG_QUERY__TOKEN__USCONST
    else { return nil }
    let hasEscapeClause = first + 2 < list.count && list[first + 1].kind == PG_QUERY__TOKEN__UESCAPE
    return location..<list[hasEscapeClause ? first + 2 : first].range.upperBound
  }

  /// Returns the bytes of the name that starts at this offset.
  package func rangeOfName(at location: Int) -> Range<Int>? {
    list.firstIndex { $0.range.lowerBound == location }.map { location..<list[end(ofNameAt: $0) - 1].range.upperBound }
  }
}
