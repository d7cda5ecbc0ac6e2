import FSAdmin
import FSInspect
import FSPrimitives
import FSRaft
import FSRing
import FSTransport

/// Formats the data directories of a new cluster, or of a joining node.
///
/// Every directory gets its own random identifiers, so that a wiped or copied directory can be detected. The
/// directories of a new cluster hold a Raft configuration with all initial voters. That of a joining node holds
/// no configuration.
struct DataFormat {
  let plan: ClusterPlan

  /// Formats every node's data directory. `directory` maps a node name to a path that does not exist yet.
  func format(_ directory: (String) -> String) throws(CommandError) {
    let members = plan.addresses.indices.map { index in
      Member(node: NodeID(UInt32(index + 1)), incarnation: DataFormat.freshIncarnation())
    }
    for member in members {
      try DataFormat.write(
        member, of: plan.file, initialVoters: Configuration(voters: members), to: directory(member.node.description))
    }
  }

  /// Formats the data directory of a joining node, which gets the membership and all data from the leader.
  static func formatJoining(
    _ node: NodeID, _ incarnation: Incarnation, of cluster: ClusterFile, to path: String
  ) throws(CommandError) {
    try write(Member(node: node, incarnation: incarnation), of: cluster, initialVoters: .unknown, to: path)
  }

  /// Returns a random incarnation. It is never 0, which means "none".
  static func freshIncarnation() -> Incarnation { Incarnation(Entropy.number() | 1) }

  /// Formats the data directory of one node at `path`, which must not exist.
  static func write(
    _ member: Member, of cluster: ClusterFile, initialVoters: Configuration, to path: String
  ) throws(CommandError) {
    do throws(SystemError) {
      try NewDataDirectory.write(
        to: path, for: member, cluster: cluster.idBytes, directoryID: Entropy.number(), initialVoters: initialVoters)
    } catch { throw .failed("cannot format the data directory of \(member.node): \(error)") }
  }
}
