import FSPrimitives
import FSSQLTypes

/// The parameter `filestore.as_of` (Docs/Decisions/0311). Its value is the snapshot that the client's time has meant when it was set.
///
/// Invariant: only the client chooses the value, with a statement of its own or an option of its connection.
package struct PastSetting {
  private let transaction: SQLTransaction
  private let settings: SessionSettings
  private let resolver: PastResolver
  private let statement: StatementContext
  /// False in a routine, and in a session without a client.
  private let isForClient: Bool

  static let name = "filestore.as_of"

  init(
    _ transaction: SQLTransaction, _ settings: SessionSettings, _ resolver: PastResolver, _ statement: StatementContext,
    isForClient: Bool
  ) {
    self.transaction = transaction
    self.settings = settings
    self.resolver = resolver
    self.statement = statement
    self.isForClient = isForClient
  }

  static func isNamed(_ parameter: String) -> Bool { parameter.asciiLowercased == name }

  /// Throws 55P02 for this parameter, which cannot be a stored default or the SET clause of a routine.
  package static func checkCanStore(_ parameter: String) throws {
    guard isNamed(parameter) else { return }
    throw SQLError(
      .cannotChangeParameter, "parameter \"\(name)\" cannot be stored",
      hint: "Use SET in a session, or the function fs_as_of.")
  }

  static func readOnlyError(_ command: String) -> SQLError {
    SQLError(
      .readOnlyTransaction, "cannot execute \(command) in a read-only transaction",
      hint: "The transaction reads the past. RESET \(name) returns to the present.")
  }

  /// Whether the open transaction can still take another snapshot.
  var isChangeable: Bool { isForClient && transaction.isEarly }

  /// Implements SET, which also applies to the open transaction. Throws 25001 after a query, and the errors of `PastResolver`.
  func set(to text: String, isLocal: Bool) throws {
    let value: String
    if try text == settings.current.get(Self.name).value, isForClient {
      value = text
    } else {
      guard isChangeable else {
        throw SQLError(
          .activeTransaction, "\(Self.name) must be set before any query of the transaction, and outside routines",
          hint: "The function fs_as_of reads the past anywhere.")
      }
      value = try resolved(text)
    }
    try settings.set(Self.name, to: value, isLocal: isLocal)
    if isChangeable { transaction.choose(past: settings.current.pastSnapshot) }
    try settings.reserveMemory()
  }

  /// Applies an option of the connection, after all other initial settings. The transaction must then be rolled back, and
  /// `settings.initial` be made current.
  func setInitial(to text: String) throws {
    let value = try resolved(text)
    settings.initial = try settings.initial.setting(Self.name, to: value)
    settings.sources[Self.name] = "client"
  }

  private func resolved(_ text: String) throws -> String {
    guard !text.isEmpty else { return "" }
    // A time can name a zone, which is read from a file.
    statement.leaveLane()
    let point = try PastTime(text, now: statement.clockTime, statement)
    return "@\(try resolver.snapshot(at: point).rawValue)"
  }
}
