import FSSQLTypes

/// The authority, the role and the settings of a statement that has queued some work (Docs/Decisions/0159).
///
/// The work may call users' functions when the session has another role. The settings are captured too, because with the search
/// path of another role, a function could be made to call that role's code.
final class CapturedAuthority: Equatable {
  private let authority: Authority
  private let actingOwner: String?
  private let settings: Settings
  /// Pays for `settings`, which may outlast the session's use of them.
  private let memory: MemoryReservation

  /// Throws 53200.
  init(_ session: SessionState) throws {
    authority = session.identity.authority
    actingOwner = session.statement.actingOwner
    settings = session.settings.current
    memory = try MemoryReservation(session.memory, bytes: settings.byteCount)
  }

  static func == (left: CapturedAuthority, right: CapturedAuthority) -> Bool {
    left.authority == right.authority && left.actingOwner == right.actingOwner
      && left.settings.hasSameValues(as: right.settings)
  }

  /// Runs `body` as captured. If anything has changed since, any settings that `body` changes are restored afterwards.
  func run(in session: SessionState, _ body: () throws -> Void) rethrows {
    let identity = session.identity
    guard
      authority != identity.authority || actingOwner != session.statement.actingOwner
        || settings !== session.settings.current
    else { return try body() }
    let outer = (authority: identity.authority, settings: session.settings.values)
    identity.authority = authority
    session.settings.current = settings
    defer {
      identity.authority = outer.authority
      session.settings.values = outer.settings
      session.settings.version += 1
      session.nested.noteScope()
    }
    try session.authority.acting(as: actingOwner, body)
  }
}
