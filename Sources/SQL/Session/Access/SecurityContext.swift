import FSSQLTypes

/// The role and the settings of a statement that has queued some work (Docs/Decisions/0159).
///
/// The work may call users' functions when the session has another role. The settings are part of the context, because with the
/// search path of another role, a function could be made to call that role's code.
final class SecurityContext: Equatable {
  private let actingOwner: String?
  private let settings: Settings
  /// Pays for `settings`, which may outlast the session's use of them.
  private let memory: MemoryReservation

  /// Captures the session's current context. Throws 53200.
  init(_ session: SessionState) throws {
    actingOwner = session.statement.actingOwner
    settings = session.settings.current
    memory = try MemoryReservation(session.memory, bytes: settings.byteCount)
  }

  static func == (left: SecurityContext, right: SecurityContext) -> Bool {
    left.actingOwner == right.actingOwner && left.settings.hasSameValues(as: right.settings)
  }

  /// Runs `body` in this context. If that is not the current one, any settings that `body` changes are restored afterwards.
  func run(in session: SessionState, _ body: () throws -> Void) rethrows {
    guard actingOwner != session.statement.actingOwner || settings !== session.settings.current else {
      return try body()
    }
    let outer = session.settings.values
    session.settings.current = settings
    defer {
      session.settings.values = outer
      session.settings.version += 1
      session.nested.noteScope()
    }
    try session.access.acting(as: actingOwner, body)
  }
}
