import FSAdmin
import FSEncoding
import FSSchema
import Glibc

/// Copies all tables at one pinned snapshot.
///
/// The progress is saved in the backup's `.pending` file. A copy that fails leaves its snapshot pinned, so that another
/// process can resume it until the pin expires.
final class FullBackup {
  /// A table was dropped before it was copied, so the snapshot can no longer be read completely.
  struct TableDropped: Error { var table: String }

  private static let pinTime = "1h"
  private static let pinRenewalSeconds = 60.0
  /// A drop waits up to 30 s for its table's splits and merges.
  private static let dropWaitSeconds = 60.0

  private let cluster: Cluster
  private let archive: BackupArchive
  private var copy: PendingBackup.Copy
  private var savedFiles: Int
  private var pinRenewedAt = Monotonic.now()

  private var snapshot: UInt64 { copy.manifest.through.timestamp }

  private init(_ copy: PendingBackup.Copy, _ cluster: Cluster, _ archive: BackupArchive) {
    (self.copy, self.cluster, self.archive, savedFiles) = (copy, cluster, archive, copy.manifest.files.count)
  }

  /// Pins a snapshot. The subscription must exist already, so that it has all changes after the snapshot.
  static func begin(_ id: BackupID, of source: Manifest.Source, _ cluster: Cluster, _ archive: BackupArchive) throws
    -> FullBackup
  {
    let (snapshot, tables) = try pin(cluster, archive)
    do {
      let point = BackupPoint(timestamp: snapshot, time: try time(after: snapshot, source, cluster))
      var manifest = Manifest(id: id, cluster: source, through: point, fullTime: point.time)
      manifest.schema = tables.map { .init(table: $0.name.text, description: $0.description, at: point) }
      let backup = FullBackup(.init(manifest: manifest, tableIDs: tables.map(\.id)), cluster, archive)
      try backup.save()
      return backup
    } catch {
      release(snapshot, cluster)
      throw error
    }
  }

  /// Continues an interrupted copy. Returns nil if its snapshot is no longer pinned.
  static func resume(
    _ copy: PendingBackup.Copy, _ entry: BackupArchive.Entry, _ cluster: Cluster, _ archive: BackupArchive
  ) throws -> FullBackup? {
    let backup = FullBackup(copy, cluster, archive)
    guard try backup.renewPin() else { return nil }
    guard (try? BackupArchive.checkPresence(of: copy.manifest.files, in: [entry])) != nil else {
      release(backup.snapshot, cluster)
      return nil
    }
    let saved = Set(copy.manifest.files.map(\.name))
    for name in entry.dataNames where !saved.contains(name) { try archive.storage.remove(name) }
    return backup
  }

  /// Copies the remaining rows, and writes the manifest.
  func run() throws -> Manifest {
    var progress = ProgressMeter(title: "backing up", unit: "rows")
    defer { progress.clear() }
    let total = cluster.estimatedRows()
    var rows = copy.manifest.records
    do {
      while copy.table < copy.tableIDs.count {
        rows += try copyFile()
        progress.update(count: rows, share: total.map { min(1, Double(rows) / Double($0)) })
        // The pending file lists all tables and files, so saving it after each one would take quadratic time.
        if copy.manifest.files.count - savedFiles > (savedFiles + copy.tableIDs.count) / 64 { try save() }
      }
    } catch let error as TableDropped {
      Self.release(snapshot, cluster)
      throw error
    }
    copy.manifest.clusterVersion = try cluster.supportedClusterVersion().rawValue
    copy.manifest.settings = try SavedSettings.read(from: cluster)
    try archive.commit(copy.manifest)
    Self.release(snapshot, cluster)
    return copy.manifest
  }

  /// Copies the next rows of the current table into one file, and returns their number.
  private func copyFile() throws -> Int {
    let table = copy.manifest.schema[copy.table]
    // A marker has no rows, and may have been dropped since the snapshot.
    guard !Name(table.table).isFenceMarker else {
      copy.table += 1
      return 0
    }
    var keys = KeyExtractor(try TableDescription(backedUp: table.description ?? ""))
    var (content, records, cursor) = ([UInt8](), 0, copy.cursor)
    repeat {
      try keepAlive()
      guard let body = try cluster.page(of: table.table, snapshot: snapshot, cursor: cursor) else {
        throw TableDropped(table: table.table)
      }
      try body.withUnsafeBytes { body in
        let page = try RowPage(body)
        for row in page.rows { try keys.withKey(of: row) { BackupRecord(key: $0, row: row.text).append(to: &content) } }
        (records, cursor) = (records + page.rows.count, page.cursor)
      }
    } while cursor != nil && content.count < BackupArchive.fileBytes
    // Scans address a table by name, and a new table with that name would be empty at the snapshot.
    guard try cluster.tableID(table.table) == copy.tableIDs[copy.table] else { throw TableDropped(table: table.table) }
    if records > 0 {
      try archive.add(
        content, records: records, table: table.table, timestamps: snapshot...snapshot, to: &copy.manifest)
    }
    copy.cursor = cursor
    if cursor == nil { copy.table += 1 }
    return records
  }

  private func save() throws(BackupError) {
    try archive.save(PendingBackup(copy: copy), of: copy.manifest.id)
    savedFiles = copy.manifest.files.count
  }

  private func keepAlive() throws {
    if Interruption.isRequested { throw BackupError.interrupted }
    try archive.storage.holdLock()
    // If the pin is gone, the next scan reports it.
    if Monotonic.now() >= pinRenewedAt + Self.pinRenewalSeconds { _ = try renewPin() }
  }

  // MARK: The snapshot

  private func renewPin() throws(CommandError) -> Bool {
    pinRenewedAt = Monotonic.now()
    let body = BackupArchive.json(["keep": Self.pinTime])
    return try cluster.call(.patch, "/v1/snapshots/\(snapshot)", body: body, tolerated: ["not-found"]) != nil
  }

  /// Pins a snapshot at which no drop is in progress. Such a table cannot be scanned, but the feed has yet to drop it.
  ///
  /// SQL keeps its storage for a pinned snapshot, but may have sent a drop just before the pin. The snapshot is then replaced
  /// at once, instead of failing the copy much later.
  private static func pin(_ cluster: Cluster, _ archive: BackupArchive) throws -> (UInt64, [CatalogTable]) {
    let deadline = Monotonic.now() + dropWaitSeconds
    while true {
      guard let snapshot = UInt64(try PinnedSnapshot.pin(cluster, for: pinTime).snapshot) else {
        throw CommandError.failed("cannot parse the snapshot's timestamp")
      }
      let tables = try cluster.catalogTables(at: snapshot)
      let retained = try cluster.retainedStorage(
        among: tables.filter { $0.state == "ready" }.map(\.name.text), at: snapshot)
      let ready = tables.filter { $0.state == "ready" && !retained.contains($0.name.text) }
      let remaining = Set(try cluster.catalogTables().filter { $0.state == "ready" }.map(\.id))
      guard
        let closing = tables.first(where: { $0.state == "closing" })
          ?? ready.first(where: { !remaining.contains($0.id) })
      else { return (snapshot, ready) }
      release(snapshot, cluster)
      guard Monotonic.now() < deadline else {
        throw CommandError.failed(
          "table \(Pretty.printable(closing.name.text)) is still being dropped", next: "See `fscluster status`.")
      }
      try archive.storage.holdLock()
      usleep(500_000)
    }
  }

  /// Errors are ignored, because the pin expires anyway.
  private static func release(_ snapshot: UInt64, _ cluster: Cluster) {
    try? PinnedSnapshot.release(String(snapshot), cluster)
  }

  /// Returns the time of the first checkpoint after the snapshot, so that all times are from the cluster's clock.
  private static func time(after snapshot: UInt64, _ source: Manifest.Source, _ cluster: Cluster) throws -> Int64 {
    let feed = try BackupFeed(cluster, subscription: source.subscription, after: snapshot, follows: false)
    var time: Int64?
    while time == nil, try feed.poll({ if case .checkpoint(let point) = $0 { time = time ?? point.time } }) {}
    guard let time else { throw CommandError.failed("the change feed ended without a checkpoint") }
    return time
  }
}

/// Finds the key of a row, in the form in which a batch takes it.
private struct KeyExtractor {
  private let columns: [[UInt8]]
  private var values: [UnsafeRawBufferPointer?]
  private var key: [UInt8] = []

  init(_ table: TableDescription) {
    columns = table.primaryKey.compactMap(table.index(ofColumn:)).map { Array(table.columns[$0].name.utf8) }
    values = columns.map { _ in nil }
  }

  mutating func withKey(of row: JSONPart, _ body: (UnsafeRawBufferPointer) -> Void) throws(CommandError) {
    _ = row.forEachMember { name, value in
      if let position = columns.firstIndex(where: { $0.withBytes(name.equals) }) { values[position] = value.text }
    }
    key.removeAll(keepingCapacity: true)
    for position in values.indices {
      guard let value = values[position].take() else { throw .failed("the server sent a row without its key") }
      if columns.count > 1 { key.append(UInt8(ascii: position == 0 ? "[" : ",")) }
      key.append(contentsOf: value)
    }
    if columns.count > 1 { key.append(UInt8(ascii: "]")) }
    key.withBytes(body)
  }
}
