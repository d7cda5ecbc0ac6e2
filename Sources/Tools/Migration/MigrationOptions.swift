import FSPGClient

/// The operator's choices for one step of a migration.
package struct MigrationOptions {
  let source: PGConnectionString
  let target: PGConnectionString
  /// Options that replace those of `source` when the nodes connect to it.
  package var sourceForNodes: PGConnectionString?
  /// Options that replace those of `target` when the source connects to it.
  package var targetForSource: PGConnectionString?
  /// The path of pg_dump, or nil to search for it.
  package var dumpProgram: String?
  /// For `check` and `start`.
  package var selection = Selection()
  /// Patterns for the labels of the routines that may fail, and of the generated columns that may differ.
  package var accepted: [String] = []
  /// Whether a cutover omits the tables that `verify` has found equal since their last schema change.
  package var trustsVerification = false
  /// How long a step may hold up the application's writes.
  package var pauseSecondsMax = defaultPauseSeconds

  package static let defaultPauseSeconds = 5.0

  package init(source: PGConnectionString, target: PGConnectionString) {
    self.source = source
    self.target = target
  }

  func accepts(_ label: String) -> Bool { accepted.contains { label.matches(pattern: $0) } }
}
