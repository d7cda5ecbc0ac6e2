import FSJournal
import FSNode
import FSPrimitives
import FSRaft
import FSRing
import FSServer
import FSStore

/// The data directory that a killed single-node cluster leaves behind: a page file with the last checkpoint (a table
/// and possibly rows) and a log of everything after it. The real journal writes the log, using the node's command
/// encoding. The directory is deleted when this object is released.
final class KilledNode {
  static let node = NodeID(1)
  static let cluster = [UInt8](repeating: 1, count: 16)
  static let clusterID = String(repeating: "01", count: 16)
  /// Rows per entry: what 16 clients with 16 requests each produce in one turn.
  private static let rowsOfEntry = 256
  /// The maximum number of entries in flight.
  private static let entriesWaiting: UInt64 = 4

  private let scratch: Scratch
  let journalSettings: JournalSettings
  /// The number of rows in the log and in the checkpoint.
  private(set) var rows = 0
  let storedRows: Int
  private(set) var logBytes: UInt64 = 0
  private(set) var lastIndex = LogIndex.zero

  var path: String { scratch.path + "/data" }

  /// Checkpoints `stored` rows, then logs `rows` with values of `valueBytes` until all are written or the log reaches
  /// `logBytes`.
  init(
    under parent: String, stored: Int = 0, rows: Rows, valueBytes: Int, logBytes: UInt64
  ) throws(BenchError) {
    scratch = try Scratch(under: parent)
    journalSettings = KilledNode.settings(bytes: max(logBytes, UInt64(stored) << 10))
    storedRows = stored
    let (identity, initialVoters) = try KilledNode.format(scratch.path + "/data")
    let commands = try RowCommands(valueBytes: valueBytes)
    let store = try StoredRows(path: scratch.path + "/data/lane-0/pages", identity, commands)
    let checkpointed = try store.fill(stored, commands, initialVoters)
    try log(rows, commands, logBytes: logBytes, initialVoters, after: checkpointed)
  }

  private func log(
    _ rows: Rows, _ commands: RowCommands, logBytes: UInt64, _ initialVoters: Configuration, after: LogIndex
  ) throws(BenchError) {
    let directory = try AcquiredDirectory(path: path)
    let identity = JournalIdentity(
      directory: directory.identity.directory, lane: directory.identity.lane, boot: directory.start.boot.number)
    try directory.count(found: 0)
    let driver = try LogDriver(
      directory: directory.files.logPath, identity: identity, settings: journalSettings, frees: false,
      after: after)
    if let start = driver.openedStart { try directory.noteOpened(start) }
    var entry = EntryBuilder()
    try log(rows, commands, &entry, to: driver, logBytes: logBytes)
    self.logBytes = driver.statistics.bytesWritten
    lastIndex = after + driver.appended
  }

  /// Uses 64 MiB segments, as in production, unless the log is smaller than 16 of them. The log limit allows a hundred
  /// restarts to add one segment each.
  private static func settings(bytes: UInt64) -> JournalSettings {
    var settings = JournalSettings()
    settings.segmentBytes = min(max(bytes >> 24, 1), 64) << 20
    settings.logBytesMax = 2 * bytes + 256 * settings.segmentBytes
    settings.reserveBytes = settings.segmentBytes
    return settings
  }

  private static func format(_ path: String) throws(BenchError) -> (StoreIdentity, Configuration) {
    let identity = StoreIdentity(
      cluster: KilledNode.cluster, node: KilledNode.node, lane: LaneID(0), incarnation: Incarnation(1), directory: 1)
    let initialVoters = Configuration(voters: [Member(node: KilledNode.node, incarnation: identity.incarnation)])
    try BenchError.system { () throws(SystemError) in
      for part in ["", "/lane-0", "/lane-0/log"] { try FileSystem.makeDirectory(path + part) }
      try FileSystem.replace(path + "/lane-0/pages", with: formatLane(identity: identity, initialVoters: initialVoters))
    }
    return (identity, initialVoters)
  }

  private func log(
    _ all: Rows, _ commands: RowCommands, _ entry: inout EntryBuilder, to driver: LogDriver, logBytes: UInt64
  ) throws(BenchError) {
    while rows < all.count, driver.statistics.bytesWritten < logBytes {
      while rows < all.count, driver.appended - driver.persisted < KilledNode.entriesWaiting {
        try fill(&entry, all, commands)
        driver.append(entry.finish(driver.nextVersion))
      }
      try driver.turn()
    }
    while driver.persisted < driver.appended { try driver.turn() }
  }

  private func fill(_ entry: inout EntryBuilder, _ all: Rows, _ commands: RowCommands) throws(BenchError) {
    while rows < all.count, entry.count < KilledNode.rowsOfEntry {
      let command = try commands.put(all.key(rows))
      guard entry.canAppend(command) else { return }
      entry.append(command)
      rows += 1
    }
  }
}

/// A data directory acquired for one start: its identity is verified, it is locked and the start has a number.
struct AcquiredDirectory {
  let files: DataDirectory
  let identity: StoreIdentity
  let start: NumberedStart

  /// Runs the steps of `Boot` that precede recovery.
  init(path: String) throws(BenchError) {
    do throws(StartupError) {
      files = try DataDirectory(path: path)
      identity = try files.checkIdentity(
        cluster: KilledNode.cluster, clusterID: KilledNode.clusterID, node: KilledNode.node)
      start = try files.acquire(identity)
    } catch { throw .failed("\(error)") }
  }

  /// Records that the start block is durable.
  func noteOpened(_ start: OpenedStart) throws(BenchError) {
    do throws(StartupError) { try files.noteOpened(start) } catch { throw .failed("\(error)") }
  }

  /// Records the start once recovery has accepted the data.
  func count(found: UInt64) throws(BenchError) {
    do throws(StartupError) { try files.recordBoot(found: found) } catch { throw .failed("\(error)") }
  }
}
