import FSSQLSyntax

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
