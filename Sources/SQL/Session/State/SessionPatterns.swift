import FSSQLTypes

/// Chooses the version of regular expressions for the code that a session is running (Docs/Decisions/0381).
///
/// Invariant: apart from the calls in stored expressions, a transaction has one version, even if the upgrade is finalized meanwhile.
struct SessionPatterns {
  /// Set during a call in a stored expression of another version.
  var pinned: PatternVersion?
  /// Nil if the lane had not received a directory when the transaction began.
  private var ofTransaction: PatternVersion?

  func version(on node: NodeClient) -> PatternVersion { pinned ?? ofTransaction ?? Self.newest(on: node) }

  /// The version never decreases.
  mutating func beginTransaction(on node: NodeClient) {
    guard ofTransaction != .automaton else { return }
    if Self.newest(on: node) == .pcre2 { node.updateDirectory() }
    if node.directoryGeneration != 0 { ofTransaction = Self.newest(on: node) }
  }

  private static func newest(on node: NodeClient) -> PatternVersion {
    node.directory.clusterVersion >= .fourth ? .automaton : .pcre2
  }
}
