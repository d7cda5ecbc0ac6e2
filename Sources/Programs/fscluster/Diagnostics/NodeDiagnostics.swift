import FSAdmin
import FSFindings
import FoundationEssentials

/// `GET /v1/diagnostics` on one node, apart from its `WorkloadReport`. Docs/API.md describes the members.
struct NodeDiagnostics: Decodable {
  struct Disk: Decodable {
    /// `disk`, `disk-limit` or `log` while the node lacks that space.
    var shortage: String?
    var dataBytes: UInt64
    var availableBytes: UInt64?
    var pendingWriteMs: UInt64
  }

  struct Certificate: Decodable {
    /// `node`, `node-ca` or `client-ca`.
    var kind: String
    /// `valid`, `expiring` or `expired`.
    var state: String
    /// A phrase such as `expires in 12 days`.
    var expiry: String
  }

  struct Member: Decodable {
    var node: String
    var address: String
    /// Nil for the node itself, and for a peer that it has never heard. Relayed payloads do not count.
    var heardMsAgo: UInt64?
    var relayed: Bool?
    /// `clone` or `old-copy`, if the reporting node has rejected a process of this name.
    var rejected: String?
  }

  struct Shard: Decodable {
    var shard: UInt64
    /// Nil if several tables share the shard.
    var table: String?
    /// Requests plus KiB, per second.
    var load: UInt64
  }

  /// The requests to the shards that the node leads, since the previous call.
  struct Load: Decodable {
    struct Entry: Decodable {
      var table: String?
      var requestsPerSecond: UInt64
    }

    var requestsPerSecond: UInt64
    var tables: [Entry]
    var rows: [Entry]
  }

  /// A lane that has long been busy, mostly with one shard that it leads.
  struct SaturatedLane: Decodable {
    var lane: Int
    var shard: UInt64
    /// Whether another lane of the cluster could take work.
    var hasSpareLane: Bool
  }

  /// The keys of `load.rows`, in the same order.
  struct Keys: Decodable {
    var rows: [String]
  }

  struct Stall: Decodable {
    var activity: String
    /// `cpu` or `off-cpu`.
    var cause: String
    var durationMs: UInt64
    var lane: Int?
  }

  struct Latency: Codable, Equatable {
    var count: UInt64
    var medianUs: UInt64
    var p99Us: UInt64
  }

  struct Interval: Decodable {
    var durationMs: UInt64
    var requests: UInt64
    var commits: UInt64
    var aborts: UInt64
    var cpuMs: UInt64
    var lockWaitersMin: UInt64
    var reads: Latency
    var writes: Latency
    var logWrites: Latency
  }

  var node: String
  var uptimeMs: UInt64
  var residentBytes: UInt64
  /// `up`, `draining` or `failed`.
  var state: String
  var failure: String?
  var leader: String?
  var problems: [String]
  var disk: Disk
  var certificates: [Certificate]
  var members: [Member]
  var shards: [Shard]
  var load: Load
  var saturatedLanes: [SaturatedLane]?
  /// Set if the number of tables is near a limit.
  var tableLimit: String?
  var standby: LinkReport?
  var keys: Keys?
  /// The stalls of 100 ms or more in the last minute. Nil if the node is too old to report them.
  var stalls: [Stall]?
  /// Oldest first.
  var history: [Interval]
  var settings: String?
  var log: [String]?
}

extension JSONDecoder {
  /// Decodes a document whose members are named in snake case.
  static func decodeSnakeCase<T: Decodable>(_ type: T.Type, _ body: [UInt8]) throws -> T {
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    return try decoder.decode(type, from: Data(body))
  }
}

extension Pretty {
  /// Formats `1500` as `1.5 ms`.
  static func microseconds(_ time: UInt64) -> String {
    if time >= 1_000_000 { return seconds(Double(time) / 1e6) }
    return String(printf: time < 10_000 ? "%.1f ms" : "%.0f ms", Double(time) / 1000)
  }

  static func milliseconds(_ time: UInt64) -> String { microseconds(time * 1000) }
}
