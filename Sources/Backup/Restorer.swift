import FSAdmin
import FSEncoding
import FSSchema
import FSSealing
import FileStoreClient

import struct FSTables.ClusterVersion

/// Runs `restore`: creates the tables, loads the rows of a full backup and applies the later changes.
///
/// Applying a file twice has no effect, so a restore resumes at the first file that its marker does not record as written.
package final class Restorer {
  package struct Request {
    var target = RestoreTarget.latest
    /// The only table to restore, and its new name.
    package var table: Name?
    var newName: Name?
    var writers = 16

    package init(target: RestoreTarget = .latest, table: Name? = nil, newName: Name? = nil, writers: Int = 16) {
      self.target = target
      self.table = table
      self.newName = newName
      self.writers = writers
    }
  }

  package struct Summary: Encodable {
    package var timestamp: String
    package var tables: Int
    /// The rows and changes that this run has written.
    package var rows: Int
    package var seconds: Double
  }

  private struct RowID: Hashable {
    let target: ObjectIdentifier
    let key: [UInt8]
  }

  private let cluster: Cluster
  private let archive: BackupArchive
  private let request: Request
  private let marker: RestoreMarker
  private let writer: BatchWriter

  package init(_ cluster: Cluster, _ archive: BackupArchive, _ request: Request) {
    (self.cluster, self.archive, self.request) = (cluster, archive, request)
    marker = RestoreMarker(cluster, table: request.newName ?? request.table)
    writer = BatchWriter(cluster, writers: request.writers)
  }

  package func run() throws -> Summary {
    let started = Monotonic.now()
    let earlier = try marker.load()
    let (plan, state) = try plan(resuming: earlier)
    try cluster.checkRestore(from: ClusterVersion(plan.clusterVersion))
    let tables = try plan.tables.map { table in
      var description = try TableDescription(backedUp: table.description)
      description.name = (request.newName ?? table.name).text
      return description
    }
    if earlier == nil {
      try checkAbsence(of: tables)
      try marker.create()
    } else {
      Console.note("resuming the restore after \(state.files) of \(Pretty.count(plan.files.count, "file"))")
    }
    try marker.save(state)
    do {
      let rows = try restore(plan, as: tables, from: state)
      try marker.remove()
      return Summary(
        timestamp: String(plan.timestamp), tables: tables.count, rows: rows, seconds: Monotonic.now() - started)
    } catch {
      guard let cause = (error as? BackupError)?.commandError ?? error as? CommandError else { throw error }
      let hint = "Run the same command again to resume. To start over, drop the restored tables and \(marker.name)."
      throw CommandError.failed(
        "the restore is incomplete: \(cause.message)",
        next: [cause.next, hint].compactMap { $0 }.joined(separator: " "))
    }
  }

  /// A resumed restore keeps its timestamp, even if newer backups have been written since.
  private func plan(resuming earlier: RestoreMarker.State?) throws -> (RestorePlan, RestoreMarker.State) {
    let target = request.target.description + (request.table.map { " of table " + $0.text } ?? "")
    guard let earlier else {
      let plan = try archive.plan(request.target, table: request.table)
      return (plan, .init(target: target, timestamp: plan.timestamp, full: plan.full))
    }
    let plan = earlier.target == target ? try archive.plan(.timestamp(earlier.timestamp), table: request.table) : nil
    guard let plan, plan.full == earlier.full else {
      throw CommandError.usage(
        "another restore, to \(Pretty.printable(earlier.target)) from backup \(earlier.full), is incomplete",
        next: "Repeat that command to finish it, or drop its tables and \(marker.name).")
    }
    return (plan, earlier)
  }

  private func checkAbsence(of tables: [TableDescription]) throws(CommandError) {
    let names = Set(tables.map { Name($0.name) })
    guard !names.contains(Name(marker.name)) else {
      throw .usage(
        "the backup was taken during an incomplete restore", next: "Restore a later point, or single tables.")
    }
    guard let taken = try cluster.catalogTables().first(where: { $0.state == "ready" && names.contains($0.name) })
    else { return }
    throw CommandError(
      outcome: .conditionFailed, message: "table \(Pretty.printable(taken.name.text)) already exists",
      next: "Drop it, restore into another cluster, or restore it under another name with --table and --as.")
  }

  /// Returns the number of rows and changes that were written.
  private func restore(_ plan: RestorePlan, as tables: [TableDescription], from start: RestoreMarker.State) throws
    -> Int
  {
    var state = start
    if state.tables == nil {
      try create(tables)
      state.tables = try fingerprint(of: tables)
      try marker.save(state)
    }
    try checkIdentity(of: tables, state)
    let targets = Dictionary(
      uniqueKeysWithValues: zip(plan.tables, tables).map { ($0.name, (BatchWriter.Target($1), $0.after)) })
    var progress = ProgressMeter(title: "restoring", unit: "rows")
    defer { progress.clear() }
    let total = plan.files.dropFirst(start.files).reduce(0) { $0 + $1.records }
    var (read, written) = (0, 0)
    for (index, file) in plan.files.enumerated().dropFirst(start.files) {
      try archive.withRecords(of: file) { records in
        if let target = file.table.flatMap({ targets[Name($0)]?.0 }) {
          try saveProgress(&state, before: index)
          try writer.write(records.lazy.map { (target, $0) }, file: index)
          written += records.count
        } else {
          let changes = Self.netChanges(records, of: targets, through: plan.timestamp)
          try writer.wait()
          try saveProgress(&state, before: index)
          try writer.write(changes, file: index)
          written += changes.count
        }
      }
      read += file.records
      progress.update(count: read, share: Double(read) / Double(total))
    }
    try writer.wait()
    try checkIdentity(of: tables, state)
    state.files = plan.files.count
    try marker.save(state)
    return written
  }

  private func saveProgress(_ state: inout RestoreMarker.State, before file: Int) throws(CommandError) {
    let finished = try writer.oldestUnfinishedFile() ?? file
    guard finished > state.files else { return }
    state.files = finished
    try marker.save(state)
  }

  /// Returns the last change of each row, among the changes that the plan includes.
  private static func netChanges(
    _ records: [BackupRecord], of targets: [Name: (BatchWriter.Target, UInt64)], through timestamp: UInt64
  ) -> [(target: BatchWriter.Target, record: BackupRecord)] {
    var seen: Set<RowID> = []
    return records.reversed().compactMap { record in
      guard let change = record.change, let name = JSONPart(change.table).string,
        let (target, after) = targets[Name(name)],
        after < change.at.timestamp, change.at.timestamp <= timestamp,
        seen.insert(RowID(target: ObjectIdentifier(target), key: Array(record.key))).inserted
      else { return nil }
      return (target, record)
    }.reversed()
  }

  // MARK: Tables

  /// A table that exists was created by an earlier attempt, because none existed when the restore began.
  private func create(_ tables: [TableDescription]) throws(CommandError) {
    var progress = ProgressMeter(title: "creating", unit: "tables")
    defer { progress.clear() }
    for (index, table) in tables.enumerated() {
      var json: [UInt8] = []
      table.appendJSON(to: &json)
      try cluster.call(.post, "/v1/tables", body: json, headers: [.storageSchema], tolerated: ["table-exists"])
      progress.update(count: index + 1, share: Double(index + 1) / Double(tables.count))
    }
  }

  private func fingerprint(of tables: [TableDescription]) throws(CommandError) -> String {
    let names = Set(tables.map { Name($0.name) })
    let ids = try cluster.catalogTables().filter { $0.state == "ready" && names.contains($0.name) }.map(\.id)
    return Hex.encode(sha256(BackupArchive.json(ids)))
  }

  /// A table that was dropped, and perhaps created again, has lost rows that the marker records as written.
  private func checkIdentity(of tables: [TableDescription], _ state: RestoreMarker.State) throws(CommandError) {
    guard try fingerprint(of: tables) == state.tables else {
      throw .failed("one of its tables was dropped", next: "This restore cannot be resumed.")
    }
  }
}
