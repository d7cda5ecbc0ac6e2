/// `GET /v1/cluster`
struct ClusterInfo: Codable, Equatable {
  var name: String
  var id: String
  var version: String
  /// `ok`, `degraded` or `down`.
  var health: String
  var failuresTolerated: Int
  /// Descriptions of the current problems.
  var limits: [String]

  enum CodingKeys: String, CodingKey {
    case name, id, version, health, limits
    case failuresTolerated = "failures_tolerated"
  }
}

/// `GET /v1/nodes`
struct NodeList: Codable, Equatable {
  struct Node: Codable, Equatable {
    var id: String
    var address: String
    var version: String?
    /// `up`, `draining` or `failed`; `down` if the node did not respond.
    var state: String
    /// `voter`, `learner`, `joining` or `leaving`; nil if the node has no replica.
    var member: String?
    var replicas: [Replica]
    /// Nil if the node did not respond.
    var disk: Disk?
    /// Nil if the node did not respond.
    var scrub: Scrub?
    /// Nil if the node did not respond.
    var memory: Memory?
  }

  /// A membership change in progress.
  struct Change: Codable, Equatable {
    /// The phase of the change:
    /// - `learning`: the joining nodes are catching up on the log.
    /// - `joint`: the old and new voters are in joint consensus.
    /// - `tables`: the system shard has the new voters, and the other shards are moving.
    var state: String
    /// The voters after the change.
    var voters: [String]
    /// In the `tables` phase, the number of shards that have yet to move.
    var tablesLeft: UInt64?
    /// In the `tables` phase, why some shards cannot move.
    var obstacle: String?

    /// Whether the change can no longer be cancelled. Another change may then start, which is the remedy if its shards
    /// cannot be placed.
    var isDecided: Bool { state == "tables" }

    enum CodingKeys: String, CodingKey {
      case state, voters, obstacle
      case tablesLeft = "tables_left"
    }
  }

  /// The progress of a node's disk scrub.
  struct Scrub: Codable, Equatable {
    /// `off`, `waiting` (for the next pass) or `running`.
    var state: String
    /// The progress of the running pass.
    var percent: UInt64?
    /// The number of passes since the node started.
    var passes: UInt64
    var finishedSecondsAgo: UInt64?
    var damageFound: UInt64
    var damageRewritten: UInt64

    enum CodingKeys: String, CodingKey {
      case state, percent, passes
      case finishedSecondsAgo = "finished_seconds_ago"
      case damageFound = "damage_found"
      case damageRewritten = "damage_rewritten"
    }
  }

  /// A node's memory usage, in bytes.
  struct Memory: Codable, Equatable {
    var resident: UInt64
    var budget: UInt64

    enum CodingKeys: String, CodingKey {
      case resident = "resident_bytes"
      case budget = "budget_bytes"
    }
  }

  /// A node's disk usage, in bytes.
  struct Disk: Codable, Equatable {
    var data: UInt64
    var garbage: UInt64
    var free: UInt64
    var log: UInt64
    /// Nil if there is no limit.
    var limit: UInt64?

    enum CodingKeys: String, CodingKey {
      case data = "data_bytes"
      case garbage = "garbage_bytes"
      case free = "free_bytes"
      case log = "log_bytes"
      case limit = "limit_bytes"
    }
  }

  struct Replica: Codable, Equatable {
    var shard: UInt64
    /// The shard's table; nil for the system shard.
    var table: String?
    var role: String
    var term: UInt64
    /// The leader that this replica follows.
    var leader: String?
    var commitIndex: UInt64
    var appliedIndex: UInt64
    /// The hash of the stored state at `appliedIndex`.
    var stateHash: String?
    var rows: UInt64?
    /// The size of the retained log, followed by its limit.
    var logBytes: UInt64?
    var logBytesMax: UInt64?
    /// Only a leader reports the next three fields.
    var bytes: UInt64?
    var requestsPerSecond: UInt64?
    var note: String?

    enum CodingKeys: String, CodingKey {
      case shard, table, role, term, leader, rows, bytes, note
      case requestsPerSecond = "requests_per_second"
      case logBytes = "log_bytes"
      case logBytesMax = "log_bytes_max"
      case commitIndex = "commit_index"
      case appliedIndex = "applied_index"
      case stateHash = "state_hash"
    }
  }

  var nodes: [Node]
  var change: Change?

  /// Returns the shard's leader. If several replicas claim leadership, the one with the highest term wins.
  func leader(of shard: UInt64) -> (node: Node, replica: Replica)? {
    var best: (node: Node, replica: Replica)?
    for node in nodes {
      for replica in node.replicas where replica.shard == shard && replica.role == "leader" {
        if replica.term > best?.replica.term ?? 0 { best = (node, replica) }
      }
    }
    return best
  }
}
