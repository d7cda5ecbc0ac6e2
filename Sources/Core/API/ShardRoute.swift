import FSPrimitives

/// The leader of a shard, as one lane knows it (Docs/Decisions/0176).
package enum ShardRoute: Equatable, Sendable {
  /// This lane leads the shard, or knows no live leader.
  case here
  /// Another lane of this node.
  case lane(LaneID)
  case node(NodeID)
  /// The table is split.
  case dependsOnKey
}

extension Problem {
  /// The reply to a call with `fs-route: direct` whose shard another node leads.
  package static func redirection(of operation: Operation, to leader: NodeID) -> Problem {
    var problem = Problem(
      .wrongNode, "The request was not executed. Send it to \(leader), or omit `fs-route` to have it forwarded.")
    problem.leader = leader.description
    problem.table = operation.table
    return problem
  }
}
