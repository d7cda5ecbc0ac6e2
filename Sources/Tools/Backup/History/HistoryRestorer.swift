import FSAdmin
import FSSchema
import FileStoreClient

import struct FSAPI.RestoreCall

/// Runs `restore --table` without a backup: copies a table from the cluster's retained history (Docs/Decisions/0313).
///
/// The steps are those of `SQLObjectRestore`, and so is the result. Only the source differs. The history moves on, so a restore that
/// fails is discarded instead of being resumed.
package final class HistoryRestorer {
  private let cluster: Cluster
  private let source: RestoreCall.Object
  private let destination: RestoreCall.Object
  private let marker: RestoreMarker
  private let writer: BatchWriter
  /// The rows and index entries that have been written.
  private var written = 0

  /// Identifies such a restore in its marker.
  private static let subject = "the retained history"

  package init(_ cluster: Cluster, source: RestoreCall.Object, destination: RestoreCall.Object, writers: Int) {
    precondition(source.table != nil, "only a table is restored from the history")
    self.cluster = cluster
    self.source = source
    self.destination = destination
    marker = RestoreMarker(cluster, object: destination.defaultTable?.text ?? destination.label)
    writer = BatchWriter(cluster, writers: writers)
  }

  /// Restores the table as it was at `point`, which is a value of `filestore.as_of`.
  package func run(to point: String) throws -> Restorer.Summary {
    let started = Monotonic.now()
    let restore = objectRestore(id: .random(in: 0 ... .max))
    let history = try HistoryReader(at: point, for: restore)
    defer { history.release() }
    if let earlier = try marker.load() { try discard(earlier) }
    let definitions = try definitions(in: history)
    let state = RestoreMarker.State(
      target: Self.subject, timestamp: history.snapshot, full: BackupID(sequence: 0), id: restore.call.id)
    try marker.create()
    try marker.save(state)
    let published: RestoreCall.Response
    do {
      if let table = try restore.perform(.begin).definitions { try writer.write(definitions, to: table) }
      try copy(try restore.perform(.prepare).storage ?? [], from: history, restore)
      published = try restore.perform(.publish)
    } catch {
      try? discard(state)
      throw explained(error)
    }
    try marker.remove()
    // The server ends the restore by itself once the marker is gone, only later.
    _ = try? restore.perform(.end)
    return Restorer.Summary(
      timestamp: String(history.snapshot), tables: published.tables ?? 0, rows: written,
      seconds: Monotonic.now() - started, warnings: published.warnings ?? [])
  }

  /// Discards what a process has left that was killed.
  package func abandon() throws {
    guard let state = try marker.load() else {
      throw CommandError(
        outcome: .notFound, message: "no such restore is incomplete",
        next: "Pass the options of the interrupted command.")
    }
    try discard(state)
  }

  private func objectRestore(id: UInt32) -> SQLObjectRestore {
    SQLObjectRestore(
      cluster: cluster, call: RestoreCall(id: id, marker: marker.name, source: source, target: destination))
  }

  /// Saving the state fails if another process has taken over the marker. A process that is still restoring fails at its next step.
  private func discard(_ state: RestoreMarker.State) throws(CommandError) {
    guard state.target == Self.subject, let id = state.id else {
      throw .usage(
        "a restore of \(Pretty.printable(destination.label)) from a backup is incomplete",
        next: "Repeat that command to finish it, or repeat it with --abandon.")
    }
    try marker.save(state)
    try objectRestore(id: id).perform(.end)
    try marker.remove()
  }

  private func explained(_ error: any Error) -> any Error {
    guard var error = error as? CommandError else { return error }
    // The server's hint has already advised another name.
    if error.outcome == .conditionFailed {
      error.next = [error.next, "From such a copy, take back the rows that you need."].compactMap { $0 }.joined(
        separator: " ")
    }
    error.next = error.next.map(Restorer.withUsersNames)
    return error
  }

  // MARK: - Definitions

  private func definitions(in history: HistoryReader) throws -> MetadataRows {
    var tables: [String: MetadataRows] = [:]
    for name in [KeyValueTable.catalogName, SQLMetadata.policyName] {
      tables[name] = try history.metadataRows(of: name)
    }
    let database = SQLMetadata(tables: tables).databases.first { $0.name == Name(source.database) }
    if let database, database != .defaultDatabase {
      guard let catalog = try history.metadataRows(of: database.catalogName) else { throw notRetained }
      tables[database.catalogName] = catalog
    }
    if let found = SQLMetadata(tables: tables).definitions(for: source) { return found }
    // A table that the row API has created may have had no descriptor yet.
    if let name = source.defaultTable, !name.isStoredBySQL, !RestoreMarker.isName(name),
      !(tables[KeyValueTable.catalogName]?.objects ?? []).contains(where: { $0.namedStorage == name }),
      let description = try history.description(of: name.text)
    {
      let implicit = RestorePlan.Table(name: name, description: description, after: history.snapshot)
      if let found = SQLMetadata(tables: tables, implicitTables: [implicit]).definitions(for: source) { return found }
    }
    throw CommandError(
      outcome: .notFound, message: "the history has no \(Pretty.printable(source.label)) at that time",
      next: "Check the name and the time. If both are right, restore the table from a backup.")
  }

  private var notRetained: CommandError {
    .failed(
      "the rows of \(Pretty.printable(source.label)) at that time are no longer retained",
      next: "Restore the table from a backup. Docs/Operating/Undo.md lists what shortens the history.")
  }

  // MARK: - Rows

  private func copy(_ storage: [RestoreCall.Storage], from history: HistoryReader, _ restore: SQLObjectRestore) throws {
    var tables: [TableDescription] = []
    for stored in storage {
      guard let description = try history.description(of: stored.source) else { throw notRetained }
      tables.append(SQLObjectRestore.description(of: stored, like: try TableDescription(backedUp: description)))
    }
    for table in tables {
      var json: [UInt8] = []
      table.appendJSON(to: &json)
      try cluster.call(.post, "/v1/restore/tables", body: json, tolerated: ["table-exists"])
    }
    // The server checks that nobody else was faster in creating a table with a user's name.
    if tables.contains(where: { !Name($0.name).isStoredBySQL }) { try restore.perform(.prepare) }
    var progress = ProgressMeter(title: "restoring", unit: "rows")
    defer { progress.clear() }
    for (stored, table) in zip(storage, tables) {
      let target = BatchWriter.Target(table)
      let isComplete = try history.scan(stored.source) { records in
        try writer.write(records, to: target, file: 0)
        written += records.count
        progress.update(count: written, share: nil)
      }
      guard isComplete else { throw notRetained }
    }
    try writer.wait()
  }
}
