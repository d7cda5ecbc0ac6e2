import FSCPgQuery
import FSSQLTypes

/// Builds the text of a statement for a log. Comments are removed, and these constants become `?`:
///
/// - One that follows the keyword PASSWORD or CONNECTION.
/// - A string that contains the word "password" or a URI with a user. If it is the dollar-quoted body of a routine, its code stays
///   and all of its own constants are replaced, because the code can assemble a statement from any of them.
package struct RedactedText {
  private typealias Token = (range: Range<Int>, kind: PgQuery__Token)

  private let bytesMax: Int
  private var output: [UInt8] = []

  private static let placeholder = UInt8(ascii: "?")
  private static let constants = [
    PG_QUERY__TOKEN__SCONST, PG_QUERY__TOKEN__USCONST, PG_QUERY__TOKEN__BCONST, PG_QUERY__TOKEN__XCONST,
    PG_QUERY__TOKEN__ICONST, PG_QUERY__TOKEN__FCONST,
  ]

  /// Redacts the first statement in `source`. With `hidesConstants`, every constant is replaced.
  package init(_ source: ArraySlice<UInt8>, hidesConstants: Bool, bytesMax: Int) {
    self.bytesMax = bytesMax
    let text = Array(source)
    let statements = Tokens(text).list.split { $0.kind == PG_QUERY__TOKEN__ASCII_59 }
    append(statements.first ?? [], of: text, hidesConstants: hidesConstants)
  }

  /// At most `bytesMax` bytes.
  package var text: String { String(utf8: output).truncated(toBytes: bytesMax) }

  private mutating func append(_ tokens: ArraySlice<Token>, of text: [UInt8], hidesConstants: Bool) {
    var previous: Token?
    for token in tokens where output.count < bytesMax {
      if let previous, previous.range.upperBound < token.range.lowerBound { output.append(" ") }
      let isSecret = previous?.kind == PG_QUERY__TOKEN__PASSWORD || previous?.kind == PG_QUERY__TOKEN__CONNECTION
      let bytes = text[token.range]
      if !Self.constants.contains(token.kind) {
        output += bytes.prefix(bytesMax)
      } else if hidesConstants || isSecret {
        output.append(Self.placeholder)
      } else if !Self.mayContainPassword(bytes) {
        output += bytes.prefix(bytesMax)
      } else if previous?.kind == PG_QUERY__TOKEN__AS {
        appendBody(bytes)
      } else {
        output.append(Self.placeholder)
      }
      previous = token
    }
  }

  /// A body that is too long, has other quotes or cannot be scanned is hidden completely.
  private mutating func appendBody(_ literal: ArraySlice<UInt8>) {
    let dollar = UInt8(ascii: "$")
    guard literal.count <= bytesMax, literal.first == dollar, let end = literal.dropFirst().firstIndex(of: dollar)
    else {
      return output.append(Self.placeholder)
    }
    let quote = literal[...end]
    let body = Array(literal.dropFirst(quote.count).dropLast(quote.count))
    let tokens = Tokens(body)
    guard tokens.failure == nil else { return output.append(Self.placeholder) }
    output += quote
    append(tokens.list[...], of: body, hidesConstants: true)
    output += quote
  }

  private static func mayContainPassword(_ literal: ArraySlice<UInt8>) -> Bool {
    let text: [UInt8] = literal.map { $0.lowercased }
    if text.find(Array("password".utf8)) != nil { return true }
    guard let authority = text.find(Array("://".utf8)) else { return false }
    return text[authority...].contains(UInt8(ascii: "@"))
  }
}
