import FSSQLTypes

extension Syntax {
  /// The ON COMMIT clause of a temporary table.
  package enum CommitAction: Sendable {
    case preserveRows, deleteRows, drop
  }

  package enum NotificationCommand: Sendable {
    case listen(channel: String)
    /// Nil stands for all channels.
    case unlisten(channel: String?)
    case notify(channel: String, payload: String)

    package var tag: String {
      switch self {
      case .listen: "LISTEN"
      case .unlisten: "UNLISTEN"
      case .notify: "NOTIFY"
      }
    }
  }
}

extension Syntax.Name {
  /// Returns the name that CREATE TEMPORARY gives to a relation. Throws 42P16 if it names another schema.
  package func inTemporarySchema() throws -> Syntax.Name {
    var name = self
    name.schema = schema ?? "pg_temp"
    guard name.schema?.hasPrefix("pg_temp") == true else {
      throw SQLError(.invalidTableDefinition, "cannot create temporary relation in non-temporary schema", at: location)
    }
    return name
  }
}
