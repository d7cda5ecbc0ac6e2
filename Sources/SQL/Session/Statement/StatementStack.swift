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
  /// Nil until `open`.
  private var top: StatementContext?
  /// The context of a finished statement that nothing refers to, for the next one.
  private var spare: StatementContext?
  /// Whether the access policy has been read since the client's statement began.
  var hasReadPolicy = false

  /// Adds the bottom context. The session calls this once, as soon as it is initialized.
  func open(with bottom: StatementContext) { top = bottom }

  @inline(__always) package var current: StatementContext {
    guard let top else { preconditionFailure("the session is initialized") }
    return top
  }

  /// Runs `body` as a new statement inside the current one.
  package func run<Result>(_ body: () throws -> Result) rethrows -> Result {
    let enclosing = current
    var statement = spare.take() ?? StatementContext(enclosing.session)
    statement.begin(inside: enclosing)
    top = statement
    defer {
      precondition(top === statement, "statements end in the reverse order of their starts")
      // EXPLAIN ANALYZE counts the shards of nested statements too.
      enclosing.shardsRead = statement.shardsRead
      top = enclosing
      if isKnownUniquelyReferenced(&statement) { spare = statement }
    }
    return try body()
  }
}
