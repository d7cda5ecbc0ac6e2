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
package enum StatementNormalizer {
  /// Replaces each number, string and boolean with a parameter symbol, and comments and runs of white space with one space.
  /// The symbols are numbered after the statement's own parameters. Text that cannot be scanned yields only a placeholder.
  package static func normalize(_ slice: ArraySlice<UInt8>) -> [UInt8] {
    let text = LongStrings(in: Array(slice)).abbreviatedText
    let tokens = Tokens(text).list
    guard !tokens.isEmpty || text.isEmpty else { return Array("<unknown>".utf8) }
    var number: UInt64 = 0
    let savepointName = savepointName(in: tokens)
    var constantsMax = savepointName == nil ? 0 : 1
    for token in tokens {
      if token.kind == PG_QUERY__TOKEN__PARAM {
        number = max(number, UInt64(UInt16(String(utf8: text[token.range].dropFirst())) ?? 0))
      }
      if mayBeConstant(token) { constantsMax += 1 }
    }
    var out = [UInt8]()
    text.withBytes { text in
      out.appendFields(bytesMax: text.count + constantsMax * symbolBytesMax + FieldWriter.decimalBytesMax) { fields in
        var isAfterSign = false
        for index in tokens.indices {
          let range = tokens[index].range
          let isAfterSpace = index > 0 && tokens[index - 1].range.upperBound < range.lowerBound
          if isAfterSpace, !isAfterSign { fields.write(UInt8(ascii: " ")) }
          isAfterSign = isSign(at: index, in: tokens)
          if index == savepointName || isConstant(at: index, in: tokens) {
            number += 1
            fields.write(UInt8(ascii: "$"))
            fields.writeDecimal(number)
          } else if !isAfterSign {
            fields.writeBytes(text.part(range.lowerBound, range.count))
          }
        }
      }
    }
    return out
  }

  /// A dollar sign, and the digits of any number of tokens.
  private static var symbolBytesMax: Int { 11 }

  private typealias Token = (range: Range<Int>, kind: PgQuery__Token)

  private static func isNumber(_ token: Token) -> Bool {
    token.kind == PG_QUERY__TOKEN__ICONST || token.kind == PG_QUERY__TOKEN__FCONST
  }

  private static func isBoolean(_ token: Token) -> Bool {
    token.kind == PG_QUERY__TOKEN__TRUE_P || token.kind == PG_QUERY__TOKEN__FALSE_P
  }

  private static func mayBeConstant(_ token: Token) -> Bool {
    switch token.kind {
    case PG_QUERY__TOKEN__SCONST, PG_QUERY__TOKEN__USCONST, PG_QUERY__TOKEN__BCONST, PG_QUERY__TOKEN__XCONST: true
    default: isNumber(token) || isBoolean(token)
    }
  }

  /// Returns the position of the name in SAVEPOINT, RELEASE or ROLLBACK TO. It counts as a constant, as in PostgreSQL 17, because some
  /// clients use each name only once.
  private static func savepointName(in tokens: [Token]) -> Int? {
    let namesSavepoint =
      switch tokens.first?.kind {
      case PG_QUERY__TOKEN__SAVEPOINT, PG_QUERY__TOKEN__RELEASE: true
      case PG_QUERY__TOKEN__ROLLBACK: tokens.contains { $0.kind == PG_QUERY__TOKEN__TO }
      default: false
      }
    return namesSavepoint ? tokens.lastIndex { $0.kind != PG_QUERY__TOKEN__ASCII_59 } : nil
  }

  /// IS TRUE and IS NOT TRUE are operators.
  private static func isConstant(at index: Int, in tokens: [Token]) -> Bool {
    guard isBoolean(tokens[index]) else { return mayBeConstant(tokens[index]) }
    return tokens[..<index].last { $0.kind != PG_QUERY__TOKEN__NOT }?.kind != PG_QUERY__TOKEN__IS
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
