import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// What the routines that a statement calls may change. A schema change works on descriptors and rows that it has read before.
package enum RoutineAccess {
  case everything, rows, nothing
  /// The routines run as the owner of a materialized view, or for the index entries of a removed row. They must leave nothing in
  /// the session that runs later with the rights of the client.
  case rowsAsOwner

  package init(during definition: Syntax.Definition) {
    switch definition {
    case .createTableAs, .truncate: self = .rows
    case .view(.createMaterialized), .view(.refresh): self = .rowsAsOwner
    default: self = .nothing
    }
  }

  /// Throws 42501 for `rowsAsOwner`.
  func checkCanLeave(_ object: String) throws {
    if self == .rowsAsOwner { throw SQLError.restricted(object) }
  }
}

extension SQLError {
  static func restricted(_ object: String) -> SQLError {
    SQLError(.insufficientPrivilege, "cannot use \(object) within security-restricted operation")
  }
}

/// One running routine or DO block.
final class RoutineFrame {
  /// The snapshot at which the routine's statements read.
  enum Reading {
    case newForEachStatement
    /// The first statement takes one, which is then `shared`.
    case newForFirstStatement
    /// The transaction's current snapshot and command.
    case shared
  }

  /// The state of the statement that has called the routine.
  enum Caller {
    /// The routine has not needed the transaction yet. Many never do.
    case running
    case suspended(SuspendedStatement)
    /// CALL or DO, which continues with nothing.
    case finished
  }

  let parent: RoutineFrame?
  let depth: Int
  /// The caller's context, in which the routine also evaluates its simple expressions.
  let context: StatementContext
  let isReadOnly: Bool
  var reading = Reading.newForEachStatement
  var caller = Caller.running
  /// Whether COMMIT and ROLLBACK are allowed.
  var controlsTransaction = false
  var trigger: TriggerCall.Site?
  /// The statement that is running, and its variables.
  var running: (statement: NestedStatement, variables: any VariableSource)?

  /// Set once the routine has been entered.
  var outerScope: StatementTimer.OuterScope?

  init(in parent: RoutineFrame?, isReadOnly: Bool, _ context: StatementContext) {
    self.parent = parent
    self.isReadOnly = isReadOnly
    self.context = context
    depth = (parent?.depth ?? 0) + 1
  }
}
