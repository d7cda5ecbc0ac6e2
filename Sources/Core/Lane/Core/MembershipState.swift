import FSEncoding
import FSPrimitives
import FSRaft

/// A node's role in a shard's configuration.
package enum MembershipState: String {
  case voter, learner, joining, leaving
}

extension Configuration {
  package func membership(of node: NodeID) -> MembershipState? {
    func has(_ list: [Member]) -> Bool { list.contains { $0.node == node } }
    let willVote = outgoing.isEmpty && !goal.isEmpty ? has(goal) : has(voters)
    let votes = outgoing.isEmpty ? has(voters) : has(outgoing)
    switch (votes, willVote) {
    case (true, true): return .voter
    case (true, false): return .leaving
    case (false, true): return .joining
    case (false, false): return has(learners) ? .learner : nil
    }
  }

  /// Returns the state and the target voters of the membership change in progress, or nil if there is none.
  ///
  /// - Parameters:
  ///   - following: The number of shards that have replicas on removed nodes, or too few replicas.
  ///   - obstacle: The reason why some of those replicas cannot move.
  package func changeJSON(following: Int = 0, obstacle: String? = nil) -> [UInt8]? {
    guard !isSettled || following > 0 else { return nil }
    var json = JSONObjectWriter()
    json.add("state", isSettled ? "tables" : outgoing.isEmpty ? "learning" : "joint")
    json.add("voters", (outgoing.isEmpty && !isSettled ? goal : voters).map { $0.node.description })
    if isSettled { json.add("tables_left", UInt64(following)) }
    if isSettled, let obstacle { json.add("obstacle", obstacle) }
    return json.finish()
  }
}
