import FSAdmin
import FSEncoding
import FSSchema
import FSSealing

/// Selects the changes that a plan includes.
struct ChangeFilter {
  private let plan: RestorePlan
  private let positions: [Name: Int]

  init(_ plan: RestorePlan) {
    self.plan = plan
    positions = Dictionary(uniqueKeysWithValues: zip(plan.tables.map(\.name), 0...))
  }

  func position(of table: String) -> Int? { positions[Name(table)] }

  /// Returns the position of a change's table in the plan, or nil if the change does not apply.
  func table(of record: BackupRecord) -> Int? {
    guard let change = record.change, change.at.timestamp <= plan.timestamp,
      let position = JSONPart(change.table).string.flatMap(position), plan.tables[position].after < change.at.timestamp
    else { return nil }
    return position
  }
}

/// Creates stored tables, loads the rows of a full backup into them, and applies the later changes.
///
/// Applying a file twice has no effect, so a load resumes at the first file that its marker does not record as written.
final class TableLoader {
  private struct RowID: Hashable {
    let table: Int
    let key: [UInt8]
  }

  private let cluster: Cluster
  private let archive: BackupArchive
  private let marker: RestoreMarker
  private let writer: BatchWriter
  /// The rows, index entries and changes that have been written.
  private(set) var written = 0

  init(_ cluster: Cluster, _ archive: BackupArchive, _ marker: RestoreMarker, writers: Int) {
    self.cluster = cluster
    self.archive = archive
    self.marker = marker
    writer = BatchWriter(cluster, writers: writers)
  }

  /// `tables` has the new description of each of the plan's tables. The catalogs and the access policy are created, but not filled.
  func load(_ plan: RestorePlan, as tables: [TableDescription], from start: RestoreMarker.State) throws {
    if start.files > 0 {
      Console.note("resuming the restore after \(start.files) of \(Pretty.count(plan.files.count, "file"))")
    }
    var state = start
    if state.tables != nil { try checkIdentity(of: tables, state) }
    // After a fallback, the plan can have retained storage that the damaged full backup has left out.
    if try state.tables == nil || self.ids(of: tables).count < tables.count {
      try create(tables)
      let ids = try ids(of: tables)
      state.tables = Self.fingerprint(ids)
      state.lastTable = ids.max()
      try marker.save(state)
    }
    let filter = ChangeFilter(plan)
    let targets = tables.map { SQLMetadata.includes(Name($0.name)) ? nil : BatchWriter.Target($0) }
    var progress = ProgressMeter(title: "restoring", unit: "rows")
    defer { progress.clear() }
    let total = plan.files.dropFirst(start.files).reduce(0) { $0 + $1.records }
    var read = 0
    for (index, file) in plan.files.enumerated().dropFirst(start.files) {
      try archive.withRecords(of: file) { records in
        if file.table == nil {
          let changes = Self.netChanges(records, filter)
          try writer.wait()
          try saveProgress(&state, before: index)
          for (position, rows) in changes { try write(rows.reversed(), to: targets[position], file: index) }
        } else if let position = file.table.flatMap(filter.position) {
          try saveProgress(&state, before: index)
          try write(records, to: targets[position], file: index)
        }
      }
      read += file.records
      progress.update(count: read, share: Double(read) / Double(total))
    }
    try writer.wait()
    try checkIdentity(of: tables, state)
    state.files = plan.files.count
    try marker.save(state)
  }

  /// Waits for the batches that a failed load has left in flight.
  func drain() throws(CommandError) { try writer.wait() }

  /// Writes rows to a stored table of SQL, and waits for them.
  func write(_ rows: MetadataRows, to table: String) throws { try writer.write(rows, to: table) }

  private func write(_ records: [BackupRecord], to target: BatchWriter.Target?, file: Int) throws(CommandError) {
    guard let target else { return }
    try writer.write(records, to: target, file: file)
    written += records.count
  }

  private func saveProgress(_ state: inout RestoreMarker.State, before file: Int) throws(CommandError) {
    let finished = try writer.oldestUnfinishedFile() ?? file
    guard finished > state.files else { return }
    state.files = finished
    try marker.save(state)
  }

  /// Returns the last change of each row, newest first, by the position of its table.
  private static func netChanges(_ records: [BackupRecord], _ filter: ChangeFilter) -> [Int: [BackupRecord]] {
    var seen: Set<RowID> = []
    var changes: [Int: [BackupRecord]] = [:]
    for record in records.reversed() {
      guard let table = filter.table(of: record), seen.insert(RowID(table: table, key: Array(record.key))).inserted
      else { continue }
      changes[table, default: []].append(record)
    }
    return changes
  }

  // MARK: Tables

  /// A table that exists was created by an earlier attempt, or is the access policy. A node that knows a table must know its
  /// fence, so the markers come first.
  func create(_ tables: [TableDescription]) throws(CommandError) {
    var progress = ProgressMeter(title: "creating", unit: "tables")
    defer { progress.clear() }
    let ordered = tables.filter { Name($0.name).isFenceMarker } + tables.filter { !Name($0.name).isFenceMarker }
    for (index, table) in ordered.enumerated() {
      var json: [UInt8] = []
      table.appendJSON(to: &json)
      try cluster.call(.post, "/v1/restore/tables", body: json, tolerated: ["table-exists"])
      progress.update(count: index + 1, share: Double(index + 1) / Double(tables.count))
    }
  }

  private func ids(of tables: [TableDescription]) throws(CommandError) -> [UInt64] {
    let names = Set(tables.map { Name($0.name) })
    return try cluster.catalogTables().filter { $0.state == "ready" && names.contains($0.name) }.map(\.id)
  }

  private static func fingerprint(_ ids: [UInt64]) -> String { Hex.encode(sha256(BackupArchive.json(ids))) }

  /// A table that was dropped, and perhaps created again, has lost rows that the marker records as written.
  private func checkIdentity(of tables: [TableDescription], _ state: RestoreMarker.State) throws(CommandError) {
    guard try Self.fingerprint(ids(of: tables)) == state.tables else {
      throw .failed("one of its tables was dropped", next: "This restore cannot be resumed.")
    }
  }
}

extension BatchWriter {
  /// Writes rows to a stored table of SQL, and waits for them.
  func write(_ rows: MetadataRows, to table: String) throws {
    var content: [UInt8] = []
    for key in rows.values.keys.sorted() {
      content += "\"".utf8
      content += Base64.standard.encode(Array(key.text.utf8))
      content += "\"\t{\"value\":\"".utf8
      content += Base64.standard.encode(rows.values[key] ?? [])
      content += "\"}\n".utf8
    }
    let file = Manifest.DataFile(
      name: "", bytes: 0, sha256: "", records: rows.values.count, table: table, first: 0, last: 0)
    let target = Target(KeyValueTable.description(name: table, group: ""))
    try content.withUnsafeBytes { try write(BackupRecord.parse($0, of: file), to: target, file: 0) }
    try wait()
  }
}
