import FSSQLSyntax
import FSSQLTypes

/// The actions of ALTER TABLE that an online rewrite can apply.
struct RewriteActions {
  var types: [(column: String, change: Syntax.TypeChange)] = []
  /// It replaces the old key, which need not be dropped explicitly.
  var primaryKey: Syntax.Index?
  var droppedConstraints: [String] = []

  var isEmpty: Bool { types.isEmpty && primaryKey == nil && droppedConstraints.isEmpty }

  /// `text` follows the table's name in ALTER TABLE. Throws 42601, 42P16 or 0A000.
  init(parsing text: String) throws {
    guard !text.allSatisfy({ $0.isWhitespace }) else { return }
    let statements: [Syntax.Statement]
    do { statements = try Parser.parse(Array("ALTER TABLE t \(text)".utf8)) } catch var error as SQLError {
      // A position would refer to a text that the client has never seen.
      error.location = nil
      error.position = nil
      throw error
    }
    guard statements.count == 1, case .definition(.alterTable(_, let changes, _)) = statements[0] else {
      throw Self.unsupported
    }
    for change in changes { try add(change) }
  }

  private mutating func add(_ change: Syntax.TableChange) throws {
    switch change {
    case .alterColumn(let name, .setType(let type)): types.append((name, type))
    case .dropConstraint(let name, _, false): droppedConstraints.append(name)
    case .addConstraint(let constraint):
      guard case .primaryKey(let index) = constraint.kind else { throw Self.unsupported }
      guard primaryKey == nil else { throw SQLError(.invalidTableDefinition, "multiple primary keys are not allowed") }
      primaryKey = index
    default: throw Self.unsupported
    }
  }

  static let unsupported = SQLError(
    .featureNotSupported, "an online rewrite can only change the types of columns and replace the primary key",
    hint: "Use ALTER TABLE for other changes.")
}
