import FSCPgQuery
import FSEncoding
import FSSQLSyntax
import FSSQLTypes

/// The normalized text of a statement, as monitoring shows it.
package final class StatementSummary: Sendable {
  /// At most `textBytesMax` bytes.
  package let text: String
  /// A hash of the whole normalized text. It is the same on all nodes.
  package let fingerprint: Int64

  static let textBytesMax = 1_024

  package init(normalized: [UInt8]) {
    text = String(utf8: normalized.truncated(toBytes: Self.textBytesMax))
    fingerprint = Int64(truncatingIfNeeded: normalized.withBytes { stableHash($0) })
  }
}

/// Removes the constants and comments from statements, so that their text can be shown and logged.
///
/// It works on the tokens of libpg_query's scanner. The library's `pg_query_normalize` works on the parse tree, and keeps
/// comments and the literals of most utility statements.
package final class StatementNormalizer: Sendable {
  /// The summaries by `StatementShape`. Never iterated.
  private let summaries = SessionMutex<[[UInt8]: StatementSummary]>([:])

  private static let summariesMax = 256
  private static let shapeBytesMax = 2_048

  package init() {}

  /// Returns the summary of one valid statement. Only the first of several statements that differ in plain numbers and strings
  /// is normalized, also if they have no plan to share.
  package func summary(of text: ArraySlice<UInt8>) -> StatementSummary {
    guard text.count <= Self.shapeBytesMax, let scanned = StatementShape(Array(text)), scanned.isScanned else {
      return StatementSummary(normalized: Self.normalize(text))
    }
    let shape = scanned.bytes
    if let known = summaries.withLock({ $0[shape] }) { return known }
    let summary = StatementSummary(normalized: Self.normalize(text))
    summaries.withLock { summaries in
      if summaries.count >= Self.summariesMax { summaries.removeAll(keepingCapacity: true) }
      summaries[shape] = summary
    }
    return summary
  }

  /// Replaces each number, string and boolean with a parameter symbol, and comments and runs of white space with one space.
  /// The symbols are numbered after the statement's own parameters. Text that cannot be scanned yields only a placeholder.
  package static func normalize(_ slice: ArraySlice<UInt8>) -> [UInt8] {
    let text = LongStrings(in: Array(slice)).abbreviatedText
    let tokens = Tokens(text).list
    guard !tokens.isEmpty || text.isEmpty else { return Array("<unknown>".utf8) }
    let parameters = tokens.filter { $0.kind == PG_QUERY__TOKEN__PARAM }
    var number = parameters.compactMap { UInt16(String(utf8: text[$0.range].dropFirst())) }.max().map(Int.init) ?? 0
    var out = [UInt8]()
    var isAfterSign = false
    for (index, token) in tokens.enumerated() {
      let isAfterSpace = index > 0 && tokens[index - 1].range.upperBound < token.range.lowerBound
      if isAfterSpace, !isAfterSign { out.append(UInt8(ascii: " ")) }
      isAfterSign = isSign(at: index, in: tokens)
      if isConstant(at: index, in: tokens) {
        number += 1
        out += "$\(number)".utf8
      } else if !isAfterSign {
        out += text[token.range]
      }
    }
    return out
  }

  private typealias Token = (range: Range<Int>, kind: PgQuery__Token)

  private static func isNumber(_ token: Token) -> Bool {
    token.kind == PG_QUERY__TOKEN__ICONST || token.kind == PG_QUERY__TOKEN__FCONST
  }

  private static func isConstant(at index: Int, in tokens: [Token]) -> Bool {
    switch tokens[index].kind {
    case PG_QUERY__TOKEN__SCONST, PG_QUERY__TOKEN__USCONST, PG_QUERY__TOKEN__BCONST, PG_QUERY__TOKEN__XCONST: true
    // IS TRUE and IS NOT TRUE are operators.
    case PG_QUERY__TOKEN__TRUE_P, PG_QUERY__TOKEN__FALSE_P:
      tokens[..<index].last { $0.kind != PG_QUERY__TOKEN__NOT }?.kind != PG_QUERY__TOKEN__IS
    default: isNumber(tokens[index])
    }
  }

  /// Returns whether a token is the minus sign of a number that follows an operator, a comma or an opening bracket.
  private static func isSign(at index: Int, in tokens: [Token]) -> Bool {
    guard tokens[index].kind == PG_QUERY__TOKEN__ASCII_45, index > 0, index + 1 < tokens.count,
      isNumber(tokens[index + 1])
    else { return false }
    switch tokens[index - 1].kind {
    case PG_QUERY__TOKEN__LESS_EQUALS, PG_QUERY__TOKEN__GREATER_EQUALS, PG_QUERY__TOKEN__NOT_EQUALS: return true
    case let kind: return "([,=<>+-*/%".utf8.contains { $0 == kind.rawValue }
    }
  }
}
