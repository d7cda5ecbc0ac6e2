/// The failure of a command, with a hint about what to do next.
package struct CommandError: Error, Equatable {
  /// The exit code of the process. 0 is reserved for success.
  package enum Outcome: Int32 {
    /// The operation was attempted and failed.
    case failed = 1
    /// A usage or environment error. Nothing was changed.
    case usage = 2
    /// The cluster is degraded or needs attention.
    case degraded = 3
    /// The row, or the table that `tables` was given, does not exist.
    case notFound = 4
    /// A conditional write was rejected, or the table to create exists.
    case conditionFailed = 5
  }

  package var outcome: Outcome
  /// The primary message: one lowercase sentence without a period. Empty if the command has already printed everything.
  package var message: String
  /// A hint about what to do next.
  package var next: String?

  package init(outcome: Outcome, message: String, next: String? = nil) {
    self.outcome = outcome
    self.message = message
    self.next = next
  }

  package static func failed(_ message: String, next: String? = nil) -> CommandError {
    CommandError(outcome: .failed, message: message, next: next)
  }

  package static func usage(_ message: String, next: String? = nil) -> CommandError {
    CommandError(outcome: .usage, message: message, next: next)
  }

  /// Returns an error that only sets the exit code, for a command that has already printed its findings.
  package static func silent(_ outcome: Outcome) -> CommandError {
    CommandError(outcome: outcome, message: "", next: nil)
  }

  /// The lines for standard error.
  package var text: String {
    guard !message.isEmpty else { return "" }
    guard let next else { return "fscluster: \(message)\n" }
    var hint = next
    for (path, command) in Self.listingCommands {
      hint = hint.replacing("GET /v1/\(path) lists", with: "`fscluster \(command)` lists")
    }
    return "fscluster: \(message)\n           \(hint)\n"
  }

  /// The commands that take the place of the API calls in the server's hints.
  private static let listingCommands: [(path: String, command: String)] = [
    ("bookmarks", "bookmarks"), ("jobs", "jobs"), ("nodes", "members"), ("shards", "shards"),
    ("snapshots", "snapshots"), ("tables", "tables"), ("tokens", "token --list"),
  ]
}
