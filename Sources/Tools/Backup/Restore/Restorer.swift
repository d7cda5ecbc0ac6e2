import FSAdmin
import FSSchema
import FileStoreClient

import struct FSAPI.RestoreCall
import struct FSTables.ClusterVersion

/// Runs `restore`: finds the point and the object in the backups, and starts, resumes or abandons their restore.
///
/// If a file of the full backup is damaged, it starts again from an older full backup. It need not remove the rows that it has loaded:
/// each is either the same in the older backup, or is overwritten by a change since then.
package final class Restorer {
  package struct Request {
    var target: RestoreTarget
    /// The only object to restore, and its new name.
    var object: (source: RestoreCall.Object, destination: RestoreCall.Object)?
    var writers: Int

    package init(
      target: RestoreTarget, object: (source: RestoreCall.Object, destination: RestoreCall.Object)?, writers: Int
    ) {
      self.target = target
      self.object = object
      self.writers = writers
    }
  }

  package struct Summary: Encodable {
    package var timestamp: String
    package var tables: Int
    /// The rows, index entries and changes that this run has written.
    package var rows: Int
    package var seconds: Double
    /// A sentence for each difference between the result and the backup.
    package var warnings: [String]
  }

  private typealias Outcome = (tables: Int, warnings: [String])

  /// A failure after which the restore can be resumed.
  private struct Incomplete: Error { var cause: any Error }

  private let cluster: Cluster
  private let archive: BackupArchive
  private let request: Request
  private let marker: RestoreMarker
  private let loader: TableLoader
  /// The oldest full backup in which this run has found damage. Only older ones can be used.
  private var damagedFull: BackupID?

  /// Identifies the request in the marker.
  private var subject: String { request.target.description + (request.object.map { " of " + $0.source.label } ?? "") }

  package init(_ cluster: Cluster, _ archive: BackupArchive, _ request: Request) {
    self.cluster = cluster
    self.archive = archive
    self.request = request
    marker = RestoreMarker(
      cluster, object: request.object.map { $0.destination.defaultTable?.text ?? $0.destination.label })
    loader = TableLoader(cluster, archive, marker, writers: request.writers)
  }

  package func run() throws -> Summary {
    let started = Monotonic.now()
    let user = try superuser()
    var bypassed: [BackupError] = []
    while true {
      do {
        let (plan, outcome) = try attempt(as: user)
        if let damage = plan.bypassed { bypassed.append(damage) }
        let warnings = bypassed.map { "\($0.commandError.message). Full backup \(plan.full) was used without it" }
        return Summary(
          timestamp: String(plan.timestamp), tables: outcome.tables, rows: loader.written,
          seconds: Monotonic.now() - started, warnings: warnings + outcome.warnings)
      } catch {
        let cause = (error as? Incomplete)?.cause ?? error
        guard let damage = cause as? BackupError, try fallBack(from: damage) else {
          throw error is Incomplete ? Self.incomplete(because: cause) : error
        }
        bypassed.append(damage)
      }
    }
  }

  /// Returns whether an older full backup can take the place of a damaged one, and prepares for another attempt if so.
  private func fallBack(from damage: BackupError) throws -> Bool {
    guard let id = damage.damagedFile.flatMap({ BackupID(fileName: $0) }), id != damagedFull,
      (try? archive.manifest(id))?.isFull == true
    else { return false }
    let target: RestoreTarget = try marker.load().map { .timestamp($0.timestamp) } ?? request.target
    let wanted = try? archive.plan(target, table: nil, checksFiles: false)
    archive.avoidsFullBackup = { $0 >= id }
    guard let older = try? archive.plan(target, table: nil, checksFiles: false), older.timestamp == wanted?.timestamp
    else { return false }
    Console.note("\(damage.commandError.message); starting again from full backup \(older.full)")
    try loader.drain()
    damagedFull = id
    return true
  }

  private func attempt(as user: String) throws -> (RestorePlan, Outcome) {
    let earlier = try marker.load()
    let (plan, metadata) = try locate(resuming: earlier)
    try cluster.checkRestore(from: ClusterVersion(plan.clusterVersion))
    let definitions = request.object.flatMap { metadata?.definitions(for: $0.source) }
    let id = definitions.map { _ in UInt32.random(in: 0 ... .max) }
    var state = earlier ?? RestoreMarker.State(target: subject, timestamp: plan.timestamp, full: plan.full, id: id)
    if state.full != plan.full {
      state.full = plan.full
      state.files = 0
    }
    let outcome: Outcome
    if let definitions, let restore = objectRestore(state) {
      outcome = try run(restore, definitions, plan, from: state, isNew: earlier == nil)
    } else {
      var historyWarnings: [String] = []
      if earlier == nil {
        if try clusterRestore(plan, state).keepsCatalog() { state.keepsCatalog = true }
        try clusterRestore(plan, state).checkTarget(marker: marker.name)
        if request.object == nil { historyWarnings = try beginHistory(after: plan) }
        try marker.create()
      }
      try marker.save(state)
      outcome = try finishing {
        // The settings come first, because they decide where the rows are placed.
        let warnings = try SavedSettings.restore(request.object == nil ? plan.settings : [:], to: cluster)
        let loaded = try clusterRestore(plan, state).run(loader, from: state, user: user)
        return (loaded.tables, historyWarnings + warnings + loaded.warnings)
      }
    }
    return (plan, outcome)
  }

  /// The earlier cluster has continued after the restored point, at least until its newest backup.
  private func beginHistory(after plan: RestorePlan) throws -> [String] {
    let newest = try archive.entries().reversed().lazy.compactMap { try? self.archive.manifest($0.id) }.first
    let timestamp = max(plan.timestamp, newest?.through.timestamp ?? 0)
    return try NewHistory(cluster).begin(afterTimestamp: timestamp).map { [$0] } ?? []
  }

  /// Discards what an interrupted restore has written. An object of SQL that it has already published remains.
  package func abandon() throws {
    _ = try superuser()
    guard let state = try marker.load() else {
      throw CommandError(
        outcome: .notFound, message: "no such restore is incomplete",
        next: "Pass the options of the interrupted command.")
    }
    // A process that is still restoring notices this write, and stops.
    try marker.save(state)
    if let restore = objectRestore(state) {
      try restore.perform(.end)
    } else {
      try clusterRestore(locate(resuming: state).0, state).discard(loader, state)
    }
    try marker.remove()
  }

  /// Returns the caller's name.
  private func superuser() throws(CommandError) -> String {
    struct Identity: Decodable {
      var user: String
      var superuser: Bool
    }
    let identity = try cluster.decode(Identity.self, "/v1/identity")
    guard identity.superuser else {
      throw .usage("only a superuser can restore a backup, and \(Pretty.printable(identity.user)) is not one")
    }
    return identity.user
  }

  /// A resumed restore keeps its timestamp, even if newer backups have been written since. It keeps its full backup unless that is damaged.
  private func locate(resuming earlier: RestoreMarker.State?) throws -> (RestorePlan, SQLMetadata?) {
    func locate(at target: RestoreTarget) throws -> (RestorePlan, SQLMetadata?) {
      try request.object.map { try archive.locate($0.source, at: target) } ?? (archive.plan(target, table: nil), nil)
    }
    guard let earlier else { return try locate(at: request.target) }
    if damagedFull == nil { archive.avoidsFullBackup = { $0 > earlier.full } }
    guard earlier.target == subject, case let found = try locate(at: .timestamp(earlier.timestamp)),
      found.0.full == earlier.full || damagedFull != nil && found.0.full < earlier.full
    else {
      throw CommandError.usage(
        "another restore, to \(Pretty.printable(earlier.target)) from backup \(earlier.full), is incomplete",
        next: "Repeat that command to finish it, or repeat it with --abandon.")
    }
    return found
  }

  private func clusterRestore(_ whole: RestorePlan, _ state: RestoreMarker.State) throws -> ClusterRestore {
    guard let (source, destination) = request.object else {
      let plan = state.keepsCatalog == true ? whole.restricted { !$0.isStoredBySQL } : whole
      return try ClusterRestore(cluster, archive, plan, newName: nil)
    }
    // Only release 1.2 at cluster version 2 has begun such a restore, and it has checked the name.
    let name = destination.defaultTable
    return try ClusterRestore(cluster, archive, whole.restricted { $0 == source.defaultTable }, newName: name)
  }

  /// Returns nil unless the restore is that of an object of SQL.
  private func objectRestore(_ state: RestoreMarker.State) -> SQLObjectRestore? {
    guard let id = state.id, let (source, destination) = request.object else { return nil }
    return SQLObjectRestore(
      cluster: cluster, call: RestoreCall(id: id, marker: marker.name, source: source, target: destination))
  }

  private func run(
    _ restore: SQLObjectRestore, _ definitions: MetadataRows, _ plan: RestorePlan, from state: RestoreMarker.State,
    isNew: Bool
  ) throws -> Outcome {
    // The server ends the restore by itself once the marker is gone, only later.
    func end() { _ = try? restore.perform(.end) }
    if isNew { try marker.create() }
    try marker.save(state)
    let prepared: RestoreCall.Response
    do { prepared = try restore.prepare(definitions, loader) } catch  where isNew {
      if (try? marker.remove()) != nil { end() }
      throw error
    }
    let outcome: Outcome = try finishing {
      if let storage = prepared.storage { try restore.load(storage, of: plan, loader, from: state) }
      let published = try restore.perform(.publish)
      return (published.tables ?? 0, published.warnings ?? [])
    }
    end()
    return outcome
  }

  /// The server knows no other name for storage that is not published, but the last part of that name is the table's or the index's.
  static func withUsersNames(_ text: String) -> String {
    let words = text.split(separator: " ").map { word in
      Name(String(word)).isStoredBySQL ? word.split(separator: ".", maxSplits: 4).last ?? word : word
    }
    return words.joined(separator: " ")
  }

  /// Runs the part of a restore that can be resumed, and then removes the marker.
  private func finishing(_ body: () throws -> Outcome) throws -> Outcome {
    do {
      let outcome = try body()
      try marker.remove()
      return outcome
    } catch { throw Incomplete(cause: error) }
  }

  private static func incomplete(because error: any Error) -> any Error {
    guard let cause = (error as? BackupError)?.commandError ?? error as? CommandError else { return error }
    let hint = "Run the same command again to resume, or add --abandon to discard what it has written."
    return CommandError.failed(
      "the restore is incomplete: \(cause.message)",
      next: [cause.next.map(withUsersNames), hint].compactMap { $0 }.joined(separator: " "))
  }
}
