/// The statements that a session is running, one inside the other.
///
///     current ─► the DELETE that a foreign key cascades     `Reference`
///                the client's DELETE                        `Session`
///                the work outside statements                never removed
///
/// The bottom context serves Bind and Sync, and all the work of a service that has no `Session`.
///
/// A statement starts with a copy of what it inherits from the enclosing one. Only `shardsRead` is copied back at its end.
package final class StatementStack {
  private(set) var current: StatementContext
  /// The context of a finished statement that nothing refers to, for the next one.
  private var spare: StatementContext?

  init(_ session: SessionState) { current = StatementContext(session) }

  /// Runs `body` as a new statement inside the current one.
  package func run<Result>(_ body: () throws -> Result) rethrows -> Result {
    let enclosing = current
    var statement = spare.take() ?? StatementContext(enclosing.session)
    statement.begin(inside: enclosing)
    current = statement
    defer {
      precondition(current === statement, "statements end in the reverse order of their starts")
      // EXPLAIN ANALYZE counts the shards of nested statements too.
      enclosing.shardsRead = statement.shardsRead
      current = enclosing
      if isKnownUniquelyReferenced(&statement) { spare = statement }
    }
    return try body()
  }
}
