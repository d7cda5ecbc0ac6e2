import FSJournal
import FSNode
import FSPrimitives
import FSRing
import FSStore
import Logging

/// The memory that the process may use, as a sum of individually bounded parts.
///
/// All bounds are derived at startup from the settings `memory`, `connections` and `disk-limit`. The sum also depends
/// on the number of nodes, which may change.
///
///     program      code, libraries and fixed-size tables
///     pages        the page cache (`memory`)
///     page-table   40 bytes for each page that the page file may have
///     log          cached entries, blocks in flight to and from disk, 20 bytes for each entry on disk
///     requests     bodies being received, and waiting requests
///     responses    responses rendered in one turn, their copies in streams, and unread responses
///     connections  buffers and TLS state
///     peers        messages in flight to and from other nodes
///
/// The parts other than the pages scale with `share`: a quarter of `memory`, clamped to between 16 MiB and 64 MiB.
///
/// **Not counted:** table descriptions and revocations, which stay in memory permanently. Without `disk-limit`, the
/// page file and its page table can grow until the disk is full; the budget then uses their current size.
struct MemoryBudget: Equatable {
  struct Part: Equatable {
    let name: String
    let bytes: UInt64
  }

  private static let programBytes: UInt64 = 40 << 20
  private static let shareRange: ClosedRange<UInt64> = 16 << 20...64 << 20
  /// The size of a page table entry, including its bits in the free space maps.
  private static let tableEntryBytes: UInt64 = 40
  /// The assumed size of a log entry on disk. Most entries take much more.
  private static let logEntryBytes: UInt64 = 1 << 10
  private static let logPlaceBytes: UInt64 = 20
  /// Buffers for log writes and reads in flight.
  private static let journalBytes: UInt64 = 12 << 20
  /// Request slots, deadlines, and page reads and writes in flight.
  private static let requestTableBytes: UInt64 = 16 << 20
  /// Twice the bytes that Raft may have in flight to one follower.
  private static let raftMessageBytes: UInt64 = 8 << 20
  /// The size of an idle connection with its TLS and HTTP/2 state and buffers.
  static let connectionBytes: UInt64 = 128 << 10

  let memory: UInt64
  let connections: UInt64
  let share: UInt64
  private let disk: DiskBudget
  private let isDiskLimited: Bool
  /// The number of other nodes.
  var peers: UInt64

  init(_ configuration: Configuration) {
    memory = configuration.memory
    connections = UInt64(configuration.connections)
    share = min(max(memory / 4, Self.shareRange.lowerBound), Self.shareRange.upperBound)
    disk = DiskBudget(limit: configuration.diskLimit)
    isDiskLimited = configuration.diskLimit != nil
    peers = UInt64(max(1, configuration.peers.count) - 1)
  }

  // MARK: - Bounds

  var raftCacheBytes: UInt64 { share / 2 }
  var unappliedBytes: UInt64 { share }
  var logWaitingBytes: UInt64 { min(share, disk.logBytesMax / 16) }
  var requestBytes: UInt64 { share * 3 / 2 }
  var bodyBytes: UInt64 { share }
  var responseBytes: UInt64 { share }
  var waitingBytes: UInt64 { share }
  /// The limit of a link's buffer and of one turn's output for it. All replies of a turn fit next to Raft's messages.
  var linkBytes: UInt64 { responseBytes + Self.raftMessageBytes }

  func apply(to settings: inout NodeSettings) {
    settings.raft.cacheBytesMax = Int(raftCacheBytes)
    settings.raft.unappliedBytesMax = Int(unappliedBytes)
    settings.limits.windowBytes = min(settings.limits.windowBytes, Int(logWaitingBytes / 4))
    settings.limits.recoveredBytesMax = Int(raftCacheBytes)
    settings.limits.requestBytesMax = Int(requestBytes)
    settings.limits.replyBytesMax = Int(responseBytes)
    settings.limits.outboxBytesMax = Int(linkBytes)
  }

  func apply(to settings: inout JournalSettings) { settings.waitingBytesMax = Int(logWaitingBytes) }

  func apply(to limits: inout EdgeLimits) {
    limits.connectionsMax = Int(connections)
    limits.connectionBytesMax = Int(connections * Self.connectionBytes)
    limits.bodyBytesMax = Int(bodyBytes)
    limits.admission.bufferedBytesMax = Int(waitingBytes)
    // A heavy writer is rejected here before it fills the log's queue, which would reject all writers of its shard.
    limits.admission.requestBytes = SharedLimit(soft: Int(logWaitingBytes / 2), hard: Int(requestBytes))
    limits.linkBytesMax = Int(linkBytes)
  }

  // MARK: - Total

  /// Returns the parts of the budget. `pages` is the current number of page table entries.
  func parts(pages: Int) -> [Part] {
    let tablePages = isDiskLimited ? UInt64(disk.pages) : UInt64(pages)
    // Entries that are applied and durable are evicted as soon as the cache is over its limit.
    let entries = max(raftCacheBytes, unappliedBytes + logWaitingBytes)
    return [
      Part(name: "program", bytes: Self.programBytes),
      Part(name: "pages", bytes: memory),
      Part(name: "page-table", bytes: UInt64(Store.tablePages(for: tablePages)) * Self.tableEntryBytes),
      Part(
        name: "log",
        bytes: entries + Self.journalBytes + disk.logBytesMax / Self.logEntryBytes * Self.logPlaceBytes),
      Part(
        name: "requests",
        bytes: bodyBytes + UInt64(EdgeLimits().smallBodyReserveBytes) + requestBytes
          + UInt64(NodeLimits().stagedBytesMax) + Self.requestTableBytes
      ),
      Part(name: "responses", bytes: 2 * responseBytes + waitingBytes),
      Part(name: "connections", bytes: connections * Self.connectionBytes),
      Part(name: "peers", bytes: peers * (Self.raftMessageBytes + linkBytes + UInt64(LinkFrame.payloadBytesMax))),
    ]
  }

  /// Returns the total and its parts as log fields.
  func metadata(pages: Int) -> Logger.Metadata {
    var fields: Logger.Metadata = ["bytes": "\(bytes(pages: pages))"]
    for part in parts(pages: pages) { fields[part.name] = "\(part.bytes)" }
    return fields
  }

  func bytes(pages: Int) -> UInt64 { parts(pages: pages).reduce(0) { $0 + $1.bytes } }
}
