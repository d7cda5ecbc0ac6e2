import FSEncoding
import FSPrimitives
import FSRaft

/// What a node is to the shard.
enum MembershipState: String {
  case voter, learner, joining, leaving
}

extension Configuration {
  func membership(of node: NodeID) -> MembershipState? {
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

  /// The change under way: how far it is, and the voters that are to be. Nil without one.
  ///
  /// - Parameters:
  ///   - following: so many shards have replicas on nodes that have left, or too few.
  ///   - obstacle: why some of them stay there.
  func changeJSON(following: Int = 0, obstacle: String? = nil) -> [UInt8]? {
    guard !isSettled || following > 0 else { return nil }
    var json = JSONObjectWriter()
    json.add("state", isSettled ? "tables" : outgoing.isEmpty ? "learning" : "joint")
    json.add("voters", (outgoing.isEmpty && !isSettled ? goal : voters).map { $0.node.description })
    if isSettled { json.add("tables_left", UInt64(following)) }
    if isSettled, let obstacle { json.add("obstacle", obstacle) }
    return json.finish()
  }
}
