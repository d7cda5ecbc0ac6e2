import DequeModule
import FSEncoding
import FSNode
import FSRing
import Logging

/// The value of `fs_events.kind`.
enum EventKind: String, Sendable {
  case node, peer, quorum, leader, job, shard, disk, repair, replication, certificate, limit, stall
}

/// The most recent events of this process, for `fs_events`.
///
/// An event is a log message of level `info` or higher from a logger that has an `EventKind`. It is recorded whatever the
/// level of the log is.
final class EventLog: Sendable {
  /// JSON objects, oldest first.
  private let events = SharedValue(Deque<[UInt8]>())

  static let eventsMax = 1_000
  private static let messageBytesMax = 1_024

  var rows: [[UInt8]] { events.withLock { Array($0) } }

  /// Returns a logger that writes to `log`, and records its messages as events of the kind `node`.
  func attach(to log: Logger) -> Logger {
    var logger = log
    logger.handler = EventRecorder(base: log.handler, events: self, kind: .node)
    return logger
  }

  fileprivate func add(_ event: LogEvent, kind: EventKind) {
    let fields = (event.metadata ?? [:]).sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
    let message = event.message.description + (fields.isEmpty ? "" : " (\(fields.joined(separator: ", ")))")
    var json = JSONObjectWriter()
    json.add("time", wallTime() / 1_000)
    json.add("severity", event.level.rawValue)
    json.add("kind", kind.rawValue)
    json.add("message", String(decoding: message.utf8.prefix(Self.messageBytesMax), as: UTF8.self))
    let row = json.finish()
    events.withLock { events in
      if events.count == Self.eventsMax { events.removeFirst() }
      events.append(row)
    }
  }
}

private struct EventRecorder: LogHandler {
  var base: any LogHandler
  let events: EventLog
  var kind: EventKind?

  var logLevel: Logger.Level {
    get { kind == nil ? base.logLevel : min(base.logLevel, .info) }
    set { base.logLevel = newValue }
  }

  var metadata: Logger.Metadata {
    get { base.metadata }
    set { base.metadata = newValue }
  }

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { base[metadataKey: key] }
    set { base[metadataKey: key] = newValue }
  }

  func log(event: LogEvent) {
    if let kind, event.level >= .info { events.add(event, kind: kind) }
    if event.level >= base.logLevel { base.log(event: event) }
  }
}

extension Logger {
  /// Returns a logger whose messages are events of this kind, or are not events if it is nil. It has no effect on a logger that
  /// is not attached to an `EventLog`.
  func recording(_ kind: EventKind?) -> Logger {
    guard var recorder = handler as? EventRecorder else { return self }
    var logger = self
    recorder.kind = kind
    logger.handler = recorder
    return logger
  }
}

extension Notice {
  /// Nil for routine work, which would push the other events out.
  var eventKind: EventKind? {
    switch self {
    case .checkpointBegan, .checkpointFinished, .compacted, .scrubFinished: nil
    case .becameLeader, .leaderChanged, .steppedDown, .transferringLeadership, .electionsFailing: .leader
    case .removed, .becamePlaceholder, .logDiscarded, .split, .lanesInUse: .shard
    case .job: .job
    case .clockJumped: .node
    case .undecodable, .peerOutdated, .clusterVersionRaised, .settingChanged: .peer
    case .recoveryBegan, .transactionDamaged, .advisoryLocksLost: .quorum
    case .shortage, .checkpointFailed, .snapshotLacksSpace, .pinnedSnapshotReleased, .changesEvicted, .reencrypted:
      .disk
    case .linkFailed, .linkWorkerFailed, .linkCopiesAgain, .failover: .replication
    // Every move sends a snapshot, so a snapshot alone is not a sign of damage.
    case .snapshotMade, .snapshotAbandoned, .snapshotOffered, .snapshotReuses, .snapshotInstalled, .replicaFilled:
      .shard
    case .snapshotRejected, .stateDiverged, .replicaCorrupt, .salvage, .replicaRestored, .statesDiffer, .scrubDamage:
      .repair
    }
  }
}
