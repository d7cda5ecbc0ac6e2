// Migration moves a live PostgreSQL database into FileStore, for `fscluster migrate` (Docs/SQL/Migrating.md). It is a client of both
// servers. They replicate the rows themselves, so no process has to stay alive between the steps.
//
//             start               cutover            cutover              cutover
//     (none) ──────▶ following ◀─────────▶ draining ────────▶ switched ────────▶ complete ──▶ returned
//                                                                                     abort
// - Steps/: `Rehearsal`, `FirstCopy`, `Verification`, `Cutover` and `Teardown`.
// - Definitions/: reads the roles and the schema, leaves out what the `Selection` excludes, and loads the rest.
// - Checks/: predicts the failures of the replication, of the copy and of routines, and finds text that sorts differently.
// - Rows/: compares the rows, and looks after what replication does not carry.
// - Replication/: the publication, the slot, the subscription and the fence, which work in both directions.
//
// # Invariants
//
// 1. Each action is atomic or can be repeated, so a step resumes by running again.
// 2. The source's fence opens and closes in the transaction that records the phase.
// 3. Rows flow back only once the forward slot is gone, and from a slot that is newer than the last row that came forward.
// 4. No message contains a statement or a connection string, because these can contain passwords.
// 5. Writes move to the other database only after a comparison of each table, since which its `TableVersions` have not changed.
// 6. The source's user needs no more than `REPLICATION`, `CREATE` on the database, and ownership of the migrated tables.

import FSAdmin
import FSPGClient
import Glibc

/// The steps of the migration of one database. They print their progress and their results.
package struct Migration {
  /// The server that remains in use when a migration is removed after its cutover.
  package enum Survivor: String, CaseIterable, Sendable {
    case filestore, postgresql
  }

  private let options: MigrationOptions

  /// How long a step tries to reconnect.
  private static let outageSecondsMax = 60.0

  package init(_ options: MigrationOptions) { self.options = options }

  /// Prints all obstacles, and throws if one of them prevents the migration. It tries `samplePercent` of the rows.
  package func check(samplePercent: Double) throws(CommandError) {
    try run { try Rehearsal(source: $0, options: options).run(samplePercent: samplePercent) }
  }

  /// Returns once all rows are copied and the target follows the source. The patterns name tables whose copies to replace.
  package func start(copyingAgain patterns: [String]) throws(CommandError) {
    try run { try FirstCopy(source: $0, options: options).run(copyingAgain: patterns) }
  }

  /// Prints the state, and throws `.degraded` if the migration needs attention.
  package func status(asJSON: Bool) throws(CommandError) {
    try run(reconnects: false) { try MigrationStatus(StartedMigration($0, options)).print(asJSON: asJSON) }
  }

  /// Compares the tables that the patterns name, or all. Throws if one differs.
  package func verify(tables patterns: [String]) throws(CommandError) {
    try run { try Verification(migration: StartedMigration($0, options)).run(tables: patterns) }
  }

  /// Makes the target the database that takes the writes.
  package func cutOver(replicatesBack: Bool, acceptsSchemaChanges: Bool) throws(CommandError) {
    try run { source in
      try source.excludeOtherSteps()
      var cutover = Cutover(migration: try StartedMigration(source, options))
      try cutover.run(replicatesBack: replicatesBack, acceptsSchemaChanges: acceptsSchemaChanges)
    }
  }

  /// Removes the migration. After the cutover, `survivor` is required.
  package func abort(keeping survivor: Survivor?) throws(CommandError) {
    try run { try Teardown(source: $0, options: options).run(keeping: survivor) }
  }

  /// Runs a step, and again after a lost connection or a conflict. A failure to connect at the first attempt is final, because a
  /// wrong address or password is its likely cause.
  private func run(reconnects: Bool = true, _ step: (MigratedDatabase) throws -> Void) throws(CommandError) {
    var outageStart: Double?
    while true {
      let attemptStart = Monotonic.now()
      do {
        return try step(MigratedDatabase(.source, options.source))
      } catch let error as PGError {
        let isMisconfigured = error.code == "08001" && outageStart == nil
        let now = Monotonic.now()
        let start = now - attemptStart > Self.outageSecondsMax ? now : outageStart ?? now
        outageStart = start
        let message = Pretty.printable(error.description)
        if isMisconfigured { throw .failed(message, next: "Check the server and its connection string.") }
        guard reconnects, error.isTransient, now - start < Self.outageSecondsMax else {
          let hint = error.hint.map { $0 + " " } ?? ""
          throw .failed(message, next: hint + "Remove the cause, and run this command again.")
        }
        Console.note("Retrying: \(message)")
        sleep(1)
      } catch {
        throw error as? CommandError ?? .failed("\(error)")
      }
    }
  }
}

extension PGError {
  var isTransient: Bool { isConnectionFailure || code.hasPrefix("40") }
}
