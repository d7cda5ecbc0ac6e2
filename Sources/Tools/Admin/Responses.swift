/// `GET /v1/cluster`
package struct ClusterInfo: Codable, Equatable {
  package var name: String
  package var id: String
  package var version: String
  /// `ok`, `degraded` or `down`.
  package var health: String
  package var failuresTolerated: Int
  /// Descriptions of the current problems.
  package var limits: [String]
  /// What has no quorum, such as `database shop`. Release 1.1 sends neither this nor `node`.
  package var unavailable: [String]?
  /// What a quorum recovery has lost, in the same form. Release 1.1 does not send it.
  package var unrecoverable: [String]?
  /// The node that has responded, and the leader of the system shard if it knows one.
  package var node: String?
  package var leader: String?
  /// The most vulnerable databases, worst first. Release 1.1 lists none.
  package var databases: [Database]?

  package struct Database: Codable, Equatable {
    package var name: String
    /// The number of replicas of its tables, unless they have their own.
    package var replicas: Int
    /// Whether all shards that it needs have a quorum.
    package var available: Bool
    package var failuresTolerated: Int

    enum CodingKeys: String, CodingKey {
      case name, replicas, available
      case failuresTolerated = "failures_tolerated"
    }
  }

  enum CodingKeys: String, CodingKey {
    case name, id, version, health, limits, unavailable, unrecoverable, node, leader, databases
    case failuresTolerated = "failures_tolerated"
  }
}

/// `GET /v1/nodes`
package struct NodeList: Codable, Equatable {
  package struct Node: Codable, Equatable {
    package var id: String
    package var address: String
    package var version: String?
    /// `up`, `draining` or `failed`; `down` if the node did not respond.
    package var state: String
    /// `voter`, `learner`, `joining` or `leaving`; nil if the node has no replica.
    package var member: String?
    package var replicas: [Replica]
    /// Nil if the node did not respond.
    package var disk: Disk?
    /// Nil if the node did not respond.
    package var scrub: Scrub?
    /// Nil if the node did not respond.
    package var memory: Memory?
  }

  /// A membership change in progress.
  package struct Change: Codable, Equatable {
    /// The phase of the change:
    /// - `learning`: the joining nodes are catching up on the log.
    /// - `joint`: the old and new voters are in joint consensus.
    /// - `tables`: the system shard has the new voters, and the other shards are moving.
    package var state: String
    /// The voters after the change.
    package var voters: [String]
    /// In the `tables` phase, the number of shards that have yet to move.
    package var tablesLeft: UInt64?
    /// In the `tables` phase, why some shards cannot move.
    package var obstacle: String?

    /// Whether the change can no longer be cancelled. Another change may then start, which is the remedy if its shards
    /// cannot be placed.
    package var isDecided: Bool { state == "tables" }

    enum CodingKeys: String, CodingKey {
      case state, voters, obstacle
      case tablesLeft = "tables_left"
    }
  }

  /// The progress of a node's disk scrub.
  package struct Scrub: Codable, Equatable {
    /// `off`, `waiting` (for the next pass) or `running`.
    package var state: String
    /// The progress of the running pass.
    package var percent: UInt64?
    /// The number of passes since the node started.
    package var passes: UInt64
    package var finishedSecondsAgo: UInt64?
    package var damageFound: UInt64
    package var damageRewritten: UInt64

    enum CodingKeys: String, CodingKey {
      case state, percent, passes
      case finishedSecondsAgo = "finished_seconds_ago"
      case damageFound = "damage_found"
      case damageRewritten = "damage_rewritten"
    }
  }

  /// A node's memory usage, in bytes.
  package struct Memory: Codable, Equatable {
    package var resident: UInt64
    package var budget: UInt64

    enum CodingKeys: String, CodingKey {
      case resident = "resident_bytes"
      case budget = "budget_bytes"
    }
  }

  /// A node's disk usage, in bytes.
  package struct Disk: Codable, Equatable {
    package var data: UInt64
    package var garbage: UInt64
    package var free: UInt64
    package var log: UInt64
    /// Nil if there is no limit.
    package var limit: UInt64?

    enum CodingKeys: String, CodingKey {
      case data = "data_bytes"
      case garbage = "garbage_bytes"
      case free = "free_bytes"
      case log = "log_bytes"
      case limit = "limit_bytes"
    }
  }

  package struct Replica: Codable, Equatable {
    package var shard: UInt64
    /// The shard's table; nil for the system shard.
    package var table: String?
    package var role: String
    package var term: UInt64
    /// The leader that this replica follows.
    package var leader: String?
    package var commitIndex: UInt64
    package var appliedIndex: UInt64
    /// The hash of the stored state at `appliedIndex`.
    package var stateHash: String?
    package var rows: UInt64?
    /// The size of the retained log, followed by its limit.
    package var logBytes: UInt64?
    var logBytesMax: UInt64?
    /// Only a leader reports the next three fields.
    package var bytes: UInt64?
    package var requestsPerSecond: UInt64?
    package var note: String?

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

  package var nodes: [Node]
  package var change: Change?

  package init(nodes: [Node], change: Change? = nil) {
    self.nodes = nodes
    self.change = change
  }

  /// Returns the shard's leader. If several replicas claim leadership, the one with the highest term wins.
  package func leader(of shard: UInt64) -> (node: Node, replica: Replica)? {
    var best: (node: Node, replica: Replica)?
    for node in nodes {
      for replica in node.replicas where replica.shard == shard && replica.role == "leader" {
        if replica.term > best?.replica.term ?? 0 { best = (node, replica) }
      }
    }
    return best
  }
}
