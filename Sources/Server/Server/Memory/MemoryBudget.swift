import FSJournal
import FSNode
import FSRing
import Logging

/// Divides the setting `memory`, the budget of the whole process, and derives the limits of all queues and buffers.
///
///     program   code, libraries and fixed-size tables
///     pages     the page cache, which only grows
///     working   requests, responses, connections, log entries, messages to peers, and the page table
///
/// Each user of working memory has its own limit. The limits add up to more than the working memory, because each must
/// admit the largest request of the API and they rarely peak together. `MemoryMonitor` measures the sum, and the node
/// admits less work when it is high. All sizes are in bytes. See Docs/Decisions/0047.
struct MemoryBudget: Equatable {
  struct Part: Equatable {
    let name: String
    let bytes: UInt64
  }

  static let minimum: UInt64 = 128 << 20
  static let catalogMinimum: UInt64 = 8 << 20
  /// What each further lane adds to the minimum.
  static let laneBytes: UInt64 = 64 << 20
  /// The size of an idle connection with its TLS and HTTP/2 state and buffers.
  static let connectionBytes: UInt64 = 128 << 10
  /// The size of a row lock with a short key.
  private static let lockBytes: UInt64 = 256
  private static let programBytes: UInt64 = 32 << 20
  /// The working memory that lets every limit reach its maximum. Larger budgets add a sixteenth, for the page table.
  private static let ampleWorkingBytes: UInt64 = 768 << 20
  /// Twice the bytes that Raft may have in flight to one follower.
  private static let raftMessageBytes: UInt64 = 8 << 20

  let total: UInt64
  let pages: UInt64
  let working: UInt64
  /// The limit on SQL's catalogs, which are in working memory.
  let catalogs: UInt64
  let connections: UInt64
  private let lanes: UInt64
  private let disk: DiskBudget

  /// The `lanes` that run get equal parts of most limits, and start with equal parts of the pages.
  init(_ configuration: ServerConfiguration, lanes: Int = 1) {
    (total, self.lanes) = (configuration.memory, UInt64(lanes))
    disk = configuration.diskBudget
    connections = UInt64(configuration.connections)
    let usualWorking = Self.workingBytes(of: total, lanes: self.lanes)
    let usualCatalogs = Self.wholeMebibytes(usualWorking / 2)
    catalogs = configuration.catalogMemory ?? usualCatalogs
    // What the catalogs get beyond their default is taken from the page cache.
    let left = total - Self.programBytes - usualWorking - (max(catalogs, usualCatalogs) - usualCatalogs)
    pages = Self.wholeMebibytes(min(left / self.lanes, disk.cacheBytesMax)) * self.lanes
    working = total - Self.programBytes - pages
  }

  private static func workingBytes(of total: UInt64, lanes: UInt64 = 1) -> UInt64 {
    min((total - programBytes) / 5 * 3, ampleWorkingBytes + total / 16 + (lanes - 1) * 2 * laneBytes)
  }

  /// The page cache with which a lane starts. The minimum matters only while lanes beyond `cores` are still running.
  var lanePages: UInt64 { max(pages / lanes, 16 << 20) }

  private static func wholeMebibytes(_ bytes: UInt64) -> UInt64 { (bytes >> 20) << 20 }

  // MARK: - Defaults

  /// Returns the default of `memory`: seven eighths of the control group's limit, which leaves the rest for the kernel,
  /// or else a quarter of the machine's memory.
  static func defaultTotal(_ limit: MemoryLimit) -> UInt64 {
    let bytes = limit.controlGroup.flatMap { $0 < limit.machine ? $0 / 8 * 7 : nil } ?? limit.machine / 4
    return max(minimum, wholeMebibytes(bytes))
  }

  /// Returns the default of `connections`: 1024, or as many as fit in a quarter of the working memory.
  static func defaultConnections(total: UInt64) -> Int { Int(min(1024, workingBytes(of: total) / 4 / connectionBytes)) }

  // MARK: - Limits

  /// The unit of the limits on log entries in memory.
  var logShare: UInt64 { min(max(working / lanes / 8, 8 << 20), 64 << 20) }
  /// The unit of the limits on requests and responses. It holds the largest body and the largest page of the API.
  var share: UInt64 { max(logShare, 16 << 20) }

  private var logWaitingBytes: UInt64 { min(logShare, disk.logBytesMax / 16) }
  private var requestBytes: UInt64 { share * 3 / 2 }
  /// The limit of a link's buffer and of one turn's output for it. All replies of a turn fit next to Raft's messages.
  private var linkBytes: UInt64 { share + Self.raftMessageBytes }

  func apply(to settings: inout NodeSettings) {
    settings.raft.cacheBytesMax = Int(logShare / 2)
    settings.raft.unappliedBytesMax = Int(logShare)
    settings.limits.windowBytes = min(settings.limits.windowBytes, Int(logWaitingBytes / 4))
    settings.limits.recoveredBytesMax = Int(logShare / 2)
    settings.limits.requestBytesMax = Int(requestBytes)
    settings.limits.replyBytesMax = Int(share)
    settings.limits.outboxBytesMax = Int(linkBytes)
    settings.transactions.memoryBytes = Int(share)
    settings.transactions.locksMax = Int(share / Self.lockBytes)
  }

  func apply(to settings: inout JournalSettings) { settings.waitingBytesMax = Int(logWaitingBytes) }

  func apply(to limits: inout EdgeLimits) {
    limits.connectionsMax = Int(connections)
    limits.connectionBytesMax = Int(connections * Self.connectionBytes)
    limits.bodyBytesMax = Int(share)
    // A batch is in memory up to six times: as body, request, staged parts, log entries and messages to two followers.
    limits.http.bodyBytesMax = min(limits.http.bodyBytesMax, Int(Self.wholeMebibytes(working / 6)))
    limits.admission.bufferedBytesMax = Int(share)
    // A page is in memory as events and as their encodings.
    limits.keyWatches.blockedBytesMax = 2 * Int(share)
    // A heavy writer is rejected here before it fills the log's queue, which would reject all writers of its shard.
    limits.admission.requestBytes = SharedLimit(soft: Int(logWaitingBytes / 2), hard: Int(requestBytes))
    limits.linkBytesMax = Int(linkBytes)
    limits.sqlBytesMax = Int(working / 2)
  }

  // MARK: - Reporting

  /// The parts, which add up to `total`.
  var parts: [Part] {
    [
      Part(name: "program", bytes: Self.programBytes), Part(name: "pages", bytes: pages),
      Part(name: "working", bytes: working),
    ]
  }

  /// The total and its parts as log fields.
  var metadata: Logger.Metadata {
    var fields: Logger.Metadata = ["bytes": "\(total)"]
    for part in parts { fields[part.name] = "\(part.bytes)" }
    return fields
  }
}
