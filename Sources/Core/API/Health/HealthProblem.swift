/// A condition that lowers a cluster's health, in the words that `GET /v1/cluster`, `/readyz` and `fscluster doctor` all use
/// (Docs/Decisions/0202). Nodes are given by their names.
package enum HealthProblem: Equatable, Sendable {
  /// The space that a node lacks. The raw values are those of `GET /v1/diagnostics`.
  package enum Space: String, Sendable {
    case disk, log
    case diskLimit = "disk-limit"
  }

  case failed(node: String, reason: String)
  /// The node's peers have rejected its data directory, and hear no other process of its name.
  case oldCopy(node: String)
  /// They have rejected a second process, and the original is running.
  case clone(node: String)
  case hangingDisk(node: String)
  case fullDisk(node: String, Space)
  case draining(node: String)
  /// The nodes are running, and do not hear each other.
  case partition(node: String, peers: [String])
  /// The nodes hear each other only through a relay.
  case cutLink(node: String, peers: [String])
  /// The nodes that were asked have no leader of the system shard.
  case noLeader(asked: [String])
  /// Each subject is `database NAME` or `table NAME`.
  case noQuorum(subjects: [String])
  /// No survivor of a quorum recovery had the shards of these subjects.
  case unrecoverable(subjects: [String])

  /// How the reason of `failed` begins if a peer has rejected the node's data directory. It is the same in release 1.2.
  package static let rejectionPrefix = "its data directory was rejected: "

  /// A sentence without its period. Only a name or a lowercase word begins it.
  package var summary: String {
    switch self {
    case .failed(let node, let reason): return "\(node) is out of service: \(reason)"
    case .oldCopy(let node):
      return "\(node) was rejected, because it runs on an old copy of its data directory, or its disk has lost writes"
    case .clone(let node):
      return "\(node) exists twice: there are two nodes of that name, and the one on a copy of the disk was rejected"
    case .hangingDisk(let node):
      return "\(node): the disk hangs; a log write has been waiting for over \(NodeHealth.hangSeconds) s"
    case .fullDisk(let node, let space):
      let shortage =
        switch space {
        case .disk: "the disk is full"
        case .log: "the log is full"
        case .diskLimit: "the data has reached disk-limit"
        }
      return "\(node): \(shortage); writes are rejected (disk-full) while a majority of a shard's replicas lacks space"
    case .draining(let node): return "\(node) is draining"
    case .partition(let node, let peers):
      return "\(node) cannot exchange messages with \(Self.list(peers)), although all of them are running"
    case .cutLink(let node, let peers):
      return "\(node) has no direct link with \(Self.list(peers)); another node relays their messages"
    case .noLeader(let asked): return "no leader that a majority recognizes is known to \(Self.list(asked))"
    case .noQuorum(let subjects): return "no quorum for \(Self.list(subjects, countMax: 3))"
    case .unrecoverable(let subjects):
      return "the rows of \(Self.list(subjects, countMax: 3)) were lost with the nodes that `recover` removed"
    }
  }

  /// Complete sentences.
  package var remedy: String {
    switch self {
    case .failed(let node, let reason) where reason.hasPrefix(Self.rejectionPrefix): Self.oldCopy(node: node).remedy
    case .failed(let node, _): "Repair the disk and restart the node, or use `fscluster replace \(node)`."
    case .oldCopy(let node):
      "Stop it; a restart will not help. If the original data directory still exists, run \(node) on that. Otherwise move "
        + "the copy away, and rebuild the node with `fscluster join --name \(node)`."
    case .clone(let node):
      "Stop the clone, and leave the original \(node) running. To copy a cluster, restore a backup into a new one."
    case .hangingDisk(let node):
      "Check the device with `iostat -x` and `dmesg`, and look for other users of it or an IOPS limit. Until it is "
        + "fixed, `fscluster drain \(node)` keeps leaders off the node."
    case .fullDisk(_, .disk):
      "Free space on its file system or enlarge it, or delete rows or tables. Writes resume automatically."
    case .fullDisk(_, .diskLimit): "Raise `disk-limit` and restart the node, or delete rows or tables."
    case .fullDisk(_, .log):
      "Bring back a node that is lagging, write less, or use a faster disk. If `disk-limit` is set, raise it, which "
        + "also enlarges the log."
    case .draining: "Wait until the node has stopped, and start it again."
    case .partition, .cutLink:
      "Check the firewalls and routes between these nodes in both directions, and their `advertise` addresses. Their "
        + "logs say why connections fail. Restarting them will not help."
    case .noLeader:
      "Start or reconnect a majority of the nodes. If they are lost for good, use `fscluster recover`."
    case .noQuorum:
      "Start or reconnect the nodes that have their replicas, which `fscluster shards` lists. If they are lost for "
        + "good, use `fscluster recover`."
    case .unrecoverable: Self.unrecoverableRemedy
    }
  }

  package static let unrecoverableRemedy =
    "Drop the tables of the lost shards, which `fscluster shards` lists, or their databases. Then restore them from a backup."

  /// Joins names, and counts those after the first `countMax`.
  package static func list(_ names: [String], countMax: Int = .max) -> String {
    names.prefix(countMax).joined(separator: ", ")
      + (names.count > countMax ? " and \(names.count - countMax) more" : "")
  }
}
