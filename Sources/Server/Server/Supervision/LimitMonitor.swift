import FSPrimitives
import Logging

/// A resource limit of the node. The raw value is the label of the metric `limit_exhausted`.
enum Limit: String, CaseIterable {
  case connections
  case connectionMemory = "connection-memory"
  case descriptors
  case watches
  case requests
  case requestMemory = "request-memory"
  case responseBuffer = "response-buffer"
  case queues
  case peerBuffer = "peer-buffer"
  case cpu

  /// Whether any burst of requests can reach the limit, which is then ordinary backpressure.
  fileprivate var isBackpressure: Bool {
    switch self {
    case .connections, .connectionMemory, .descriptors, .watches: false
    case .requests, .requestMemory, .responseBuffer, .queues, .peerBuffer, .cpu: true
    }
  }

  /// The line in the cluster's status: what is exhausted, and what to change.
  fileprivate func problem(_ limits: EdgeLimits) -> String {
    switch self {
    case .connections:
      "the limit of \(limits.connectionsMax) connections is reached; raise `connections` or close clients"
    case .connectionMemory: "the connection memory is exhausted; raise `connections` or close clients"
    case .descriptors: "the open file limit is reached; raise it (ulimit -n, LimitNOFILE) or close clients"
    case .watches: "the limit of \(limits.watches.shared) watches is reached; close watches or use other nodes"
    case .requests: "too many requests are in progress; send fewer at once or add nodes"
    case .requestMemory: "the request memory is exhausted; raise `memory` or send fewer large requests at once"
    case .responseBuffer: "the response buffer is full; raise `memory` or find the clients that read slowly"
    case .queues: "the read and write queues are full; raise `memory`, use faster disks or reduce the load"
    case .peerBuffer: "the send buffer for a peer is full; check the network and the peers, or raise `memory`"
    case .cpu: "requests arrive faster than the CPU can serve them; send fewer at once or add nodes"
    }
  }
}

/// Decides which limits count as exhausted, from samples taken once a second.
///
/// A limit on something that clients hold, such as connections, is exhausted as soon as it is reached. Backpressure
/// counts only if it occurs in every sample for `sustainedTime`. Either ends after `recoveryTime` without a recurrence.
struct LimitMonitor {
  private struct Episode {
    let began: Instant
    var lastReached: Instant
    var isExhausted = false
  }

  private static let sustainedTime = Nanoseconds.seconds(5)
  private static let recoveryTime = Nanoseconds.seconds(2)

  private let limits: EdgeLimits
  private var episodes: [Limit: Episode] = [:]
  private var lastRejections: [Limit: UInt64] = [:]

  init(limits: EdgeLimits) { self.limits = limits }

  func isExhausted(_ limit: Limit) -> Bool { episodes[limit]?.isExhausted == true }

  /// One line for each exhausted limit.
  var problems: [String] { Limit.allCases.filter(isExhausted).map { $0.problem(limits) } }

  /// Takes a sample, and logs each change.
  /// - Parameter reached: The limits that are reached now, or were since the previous sample.
  /// - Parameter rejections: For further limits, the total number of rejections so far.
  mutating func observe(reached: Set<Limit>, rejections: [Limit: UInt64], at now: Instant, log: Logger) {
    for limit in Limit.allCases {
      let wasExhausted = isExhausted(limit)
      let isReached = reached.contains(limit) || rejections[limit, default: 0] > lastRejections[limit, default: 0]
      update(limit, isReached: isReached, at: now)
      if isExhausted(limit), !wasExhausted {
        log.warning("limit exhausted", metadata: ["limit": "\(limit.rawValue)", "detail": "\(limit.problem(limits))"])
      } else if wasExhausted, !isExhausted(limit) {
        log.info("limit no longer exhausted", metadata: ["limit": "\(limit.rawValue)"])
      }
    }
    lastRejections = rejections
  }

  private mutating func update(_ limit: Limit, isReached: Bool, at now: Instant) {
    if isReached {
      var episode = episodes[limit] ?? Episode(began: now, lastReached: now)
      episode.lastReached = now
      episode.isExhausted = !limit.isBackpressure || now - episode.began >= Self.sustainedTime
      episodes[limit] = episode
    } else if let episode = episodes[limit], !episode.isExhausted || now - episode.lastReached >= Self.recoveryTime {
      episodes[limit] = nil
    }
  }
}
