import FSSQLTypes

/// The authority, the role and the settings of a statement that has queued some work (Docs/Decisions/0159).
///
/// The work may call users' functions when the session has another role. The settings are captured too, because with the search
/// path of another role, a function could be made to call that role's code.
final class CapturedAuthority: Equatable {
  let authority: Authority
  let actingOwner: String?
  let settings: Settings
  /// Pays for `settings`, which may outlast the session's use of them.
  private let memory: MemoryReservation

  /// Throws 53200.
  init(_ authority: Authority, _ settings: Settings, _ statement: StatementContext) throws {
    self.authority = authority
    actingOwner = statement.actingOwner
    self.settings = settings
    memory = try MemoryReservation(statement.memory, bytes: settings.byteCount)
  }

  static func == (left: CapturedAuthority, right: CapturedAuthority) -> Bool {
    left.authority == right.authority && left.actingOwner == right.actingOwner
      && left.settings.hasSameValues(as: right.settings)
  }
}
