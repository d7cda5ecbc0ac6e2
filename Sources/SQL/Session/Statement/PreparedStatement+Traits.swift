import FSSQLSyntax
import FSSQLTypes

extension PreparedStatement {
  package var endsTransaction: Bool {
    switch utility {
    case .transaction(.commit), .transaction(.rollback), .transaction(.prepare): true
    default: false
    }
  }

  /// Whether running the statement again after a rollback has the same effect as running it once.
  package var isRetryable: Bool {
    switch utility {
    case nil: kind != .empty
    case .call, .anonymousBlock: true
    case .execute, .maintenance, .notification, .access: true
    case .definition(let definition): !definition.isConcurrent
    default: false
    }
  }

  /// Whether the statement may take a new snapshot or write rows, which an open cursor must not see.
  package var disturbsCursors: Bool {
    switch utility {
    case .cursor(.fetch), .cursor(.close): false
    default: kind != .empty && !endsTransaction
    }
  }

  /// Whether the statement leaves the schema, the settings and the transaction in place, so that a `ParkedQuery` can outlast it.
  var allowsParkedQueries: Bool {
    switch utility {
    case nil, .cursor, .show, .prepare, .deallocate, .notification: true
    case .transaction(.savepoint), .transaction(.release), .transaction(.rollbackTo): true
    default: false
    }
  }

  /// The kind of statement. It has nothing of the statement's text.
  package var spanName: String {
    switch utility {
    case nil where kind == .merge: "MERGE"
    case nil: kind == .insert ? "INSERT" : kind == .update ? "UPDATE" : kind == .delete ? "DELETE" : "SELECT"
    case .copy: "COPY"
    case .explain: "EXPLAIN"
    case .definition(let definition): definition.tag
    case .transaction(.begin): "BEGIN"
    case .transaction(.commit): "COMMIT"
    case .transaction(.rollback): "ROLLBACK"
    case .set: "SET"
    case .call: "CALL"
    case .anonymousBlock: "DO"
    case .execute: "EXECUTE"
    default: "statement"
    }
  }
}

extension PreparedStatement.Kind {
  init(_ syntax: Syntax.Statement) {
    switch syntax {
    case .query: self = .query
    case .modification(let modification):
      switch modification.action {
      case .insert: self = .insert
      case .update: self = .update
      case .delete: self = .delete
      case .merge: self = .merge
      }
    default: self = .utility
    }
  }
}

extension Syntax.Statement {
  /// The query or the modification in EXPLAIN or DECLARE. Any other statement stands for itself.
  var plannedPart: Syntax.Statement {
    switch self {
    case .explain(let inner, _): inner
    case .cursor(.declare(_, let query, _, _, _)): .query(query)
    default: self
    }
  }

  /// Whether this is a modification, or a query with a locking clause at its top level.
  var locksRows: Bool {
    switch self {
    case .modification: true
    case .query(let query): !query.locking.isEmpty
    default: false
    }
  }

  /// Whether this is a statement without a plan that clients repeat. Those that can contain a password are not.
  var isSharedWithoutPlan: Bool {
    switch self {
    case .transaction, .set, .show, .discard, .deallocate, .setConstraints, .notification(.unlisten): true
    default: false
    }
  }
}

extension SQLError {
  /// Whether the statement might succeed with a newer catalog.
  package var mayStemFromOldCatalog: Bool {
    guard cause == nil else { return false }
    return state == .objectNotInPrerequisiteState
      || ["0A", "22", "23", "3F", "42", "44"].contains(state.code.prefix(2))
  }
}
