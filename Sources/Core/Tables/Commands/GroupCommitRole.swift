/// Whether a command may wait in order to share a log entry with others (Docs/Decisions/0088).
package enum GroupCommitRole: Sendable {
  /// It ends the wait of the other commands.
  case other
  /// A commit in one phase, or a part of a parallel commit. It waits for earlier ones, and later ones wait for it.
  case commit
  /// A step that follows the prepares. It waits like a commit, but no command waits for it.
  case completion
}
