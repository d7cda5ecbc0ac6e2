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
  /// The labels of the definitions to leave out.
  package var skipped: [String] = []
  /// How long a step may hold up the application's writes.
  package var pauseSecondsMax = defaultPauseSeconds

  package static let defaultPauseSeconds = 5.0

  package init(source: PGConnectionString, target: PGConnectionString) {
    self.source = source
    self.target = target
  }
}
