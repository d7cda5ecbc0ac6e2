import FSAPI
import FSSQLCatalog
import FSSQLTypes

/// Takes the records that belong to no transaction, such as denials.
package struct AuditSink: Sendable {
  let node: String
  /// Blocks until the record is durable on the node. Returns false if it cannot be.
  let add: @Sendable (AuditRecord) -> Bool

  package init(node: String = "", add: @escaping @Sendable (AuditRecord) -> Bool = { _ in true }) {
    self.node = node
    self.add = add
  }
}

extension AuditRecord {
  init(_ event: Event, _ action: String, by node: NodeClient) {
    self.init(event, action, user: node.identity.loginUser, node: node.engine.audit.node, time: node.host.wallTime)
    role = node.identity.user == node.identity.loginUser ? nil : node.identity.user
    database = node.identity.database.name
  }
}

extension SQLError {
  /// Like `Problem.auditUnavailable`, for a statement.
  static var auditUnavailable: SQLError {
    var error = SQLError(
      .ioError, "could not write an audit record",
      detail: "The node's audit queue is full or cannot be written, and audit_fail_closed is on.",
      hint: "Connect to another node.")
    error.underlyingError = Problem.auditUnavailable
    return error
  }
}
