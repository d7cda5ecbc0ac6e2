import FSCPgQuery
import FSSQLTypes
import Glibc

/// The parts of one statement's text that decide its hints.
package struct HintedText {
  private let text: [UInt8]
  private let tokens: Tokens

  /// `text` is a statement that the parser has accepted.
  package init(_ text: ArraySlice<UInt8>) {
    self.text = Array(text)
    tokens = Tokens(self.text)
  }

  /// Whether the mark of a hint's comment occurs anywhere, if only in a string. It is much faster than scanning the tokens.
  package static func hasMark(_ text: ArraySlice<UInt8>) -> Bool {
    text.withUnsafeBytes { bytes in
      var offset = 2
      while offset < bytes.count, let base = bytes.baseAddress,
        let plus = memchr(base + offset, Int32(UInt8(ascii: "+")), bytes.count - offset)
      {
        offset = base.distance(to: UnsafeRawPointer(plus))
        if bytes[offset - 2].is("/"), bytes[offset - 1].is("*") { return true }
        offset += 1
      }
      return false
    }
  }

  /// The contents of the first two comments that have hints.
  package var comments: [ArraySlice<UInt8>] {
    guard !tokens.list.isEmpty else { return [] }
    var found: [ArraySlice<UInt8>] = []
    var start = 0
    for range in tokens.list.map({ $0.range }) + [text.count..<text.count] {
      var gap = text[min(start, range.lowerBound)..<range.lowerBound]
      while found.count < 2, let comment = Self.takeBlockComment(from: &gap) {
        if comment.first?.is("+") == true { found.append(comment.dropFirst()) }
      }
      start = range.upperBound
    }
    return found
  }

  /// Returns the contents of the next block comment in a text that has only comments and white space. Comments nest.
  private static func takeBlockComment(from gap: inout ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    while !gap.starts(with: "/*".utf8) {
      guard !gap.isEmpty else { return nil }
      gap = gap.starts(with: "--".utf8) ? gap.drop { !$0.is("\n") && !$0.is("\r") } : gap.dropFirst()
    }
    let comment = gap
    var depth = 0
    while !gap.isEmpty {
      let step = gap.starts(with: "/*".utf8) ? 1 : gap.starts(with: "*/".utf8) ? -1 : 0
      depth += step
      gap = gap.dropFirst(step == 0 ? 1 : 2)
      if depth == 0 { return comment[..<gap.startIndex].dropFirst(2).dropLast(2) }
    }
    return nil
  }

  /// The query or the modification within EXPLAIN, PREPARE or DECLARE. Nil for any other statement.
  package var innerStatement: ArraySlice<UInt8>? {
    var first = 0
    while let next = position(afterPrefixAt: first) { first = next }
    return first > 0 && first < tokens.list.count ? text[tokens.list[first].range.lowerBound...] : nil
  }

  private func position(afterPrefixAt start: Int) -> Int? {
    switch tokens.kind(at: start) {
    case PG_QUERY__TOKEN__PREPARE: return tokens.first(PG_QUERY__TOKEN__AS, from: start).map { $0 + 1 }
    case PG_QUERY__TOKEN__DECLARE: return tokens.first(PG_QUERY__TOKEN__FOR, from: start).map { $0 + 1 }
    case PG_QUERY__TOKEN__ANALYZE, PG_QUERY__TOKEN__ANALYSE, PG_QUERY__TOKEN__VERBOSE: return start + 1
    case PG_QUERY__TOKEN__EXPLAIN:
      guard tokens.kind(at: start + 1) == PG_QUERY__TOKEN__ASCII_40 else { return start + 1 }
      // A parenthesis begins either the options or a query.
      switch tokens.kind(at: start + 2) {
      case PG_QUERY__TOKEN__SELECT, PG_QUERY__TOKEN__VALUES, PG_QUERY__TOKEN__TABLE, PG_QUERY__TOKEN__WITH,
        PG_QUERY__TOKEN__ASCII_40:
        return start + 1
      default: return tokens.first(PG_QUERY__TOKEN__ASCII_41, from: start).map { $0 + 1 }
      }
    default: return nil
    }
  }
}
