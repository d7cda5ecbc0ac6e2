import DequeModule
import FSRing
import Glibc
import Logging

/// The latest log lines without secrets or row data, for debug bundles. They are kept in memory, because the log itself
/// may go to a pipe or to the journal.
///
/// A field keeps its value only if it is listed here, so a new field is redacted until someone has checked it.
///
/// Invariant: there are at most `linesMax` lines of at most `lineBytesMax` bytes.
final class RecentLog: @unchecked Sendable {
  static let linesMax = 500
  static let lineBytesMax = 512

  private static let safeFields: Set<String> = [
    "address", "advertise", "applied", "available", "boot", "bytes", "certificate", "code", "connections", "file",
    "from", "generation", "hint", "index", "job", "leader", "limit", "limit_bytes", "memory", "moves", "new", "node",
    "owner", "pages", "peer", "request_id", "seconds", "shard", "shards", "signal", "snapshot", "suppressed_lines",
    "survivors", "term", "to", "transaction", "version", "waiting",
    "activity", "activity_ms", "cause", "cpu_ms", "duration_ms", "stack",
  ]
  /// The messages whose `reason` comes from the operating system or from TLS.
  private static let messagesWithSafeReason: Set<String> = [
    "the node has failed and stopped serving", "checkpoint failed", "could not write the `peers` file",
    "could not remove a free log segment", "could not truncate the page file", "could not reopen the log",
    "could not reload the certificates; the previous ones remain in use", "lost the connection to a peer",
    "cannot reach a peer; retrying", "cannot resolve a peer's address; retrying", "closing the link to a peer",
  ]

  private let lock = Condition()
  private var kept: Deque<String> = []

  /// Oldest first.
  var lines: [String] { lock.withLock { Array(kept) } }

  func add(_ level: Logger.Level, _ message: String, _ fields: Logger.Metadata) {
    var shown = fields
    for name in fields.keys where !Self.safeFields.contains(name) {
      if name != "reason" || !Self.messagesWithSafeReason.contains(message) { shown[name] = "[redacted]" }
    }
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    let bytes = lineOf(level, message, shown, wallClock: time).utf8.prefix(Self.lineBytesMax)
    let line = String(decoding: bytes, as: UTF8.self)
    lock.withLock {
      if kept.count == Self.linesMax { kept.removeFirst() }
      kept.append(line)
    }
  }

  /// Adds each event to a `RecentLog`.
  struct Handler: LogHandler {
    let recent: RecentLog
    var logLevel: Logger.Level
    var metadata = Logger.Metadata()

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
      get { metadata[key] }
      set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
      recent.add(event.level, event.message.description, metadata.merging(event.metadata ?? [:]) { $1 })
    }
  }
}
