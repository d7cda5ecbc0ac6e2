import FSSQLSyntax
import FSSQLTypes

/// The syntax of recently used expressions of the catalog. Planning any statement on a table binds those of all its indexes.
enum ParsedExpressions {
  /// By their texts. Never iterated.
  private static let known = SessionMutex<[[UInt8]: Syntax.Expression]>([:])

  private static let countMax = 256
  private static let textBytesMax = 256

  static func syntax(of text: String) throws -> Syntax.Expression {
    guard text.utf8.count <= textBytesMax else { return try Parser.expression(text: text) }
    let key = Array(text.utf8)
    if let syntax = known.withLock({ $0[key] }) { return syntax }
    let syntax = try Parser.expression(text: text)
    known.withLock { known in
      if known.count >= countMax { known.removeAll(keepingCapacity: true) }
      known[key] = syntax
    }
    return syntax
  }
}
