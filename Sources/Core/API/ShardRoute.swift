import FSPrimitives
import FSTables

/// The leader of a shard, as one lane knows it (Docs/Decisions/0176).
package enum ShardRoute: Equatable, Sendable {
  /// This lane leads the shard, or knows no live leader.
  case here
  /// Another lane of this node.
  case lane(LaneID)
  /// Another node. `shard` is nil if the client must not learn its bounds.
  case node(NodeID, shard: ShardID?)
  /// The table is split.
  case dependsOnKey
}

/// What a redirected client learns about the shard, apart from its leader. It is a class because every `Reply` has the
/// size of a `Problem`.
package final class Redirection: Equatable, Sendable {
  /// Nil if the call concerns no rows, or the client must not learn the shard's bounds.
  package let shard: ShardID?
  /// The range of `shard`. The node's router adds it, together with `epoch`.
  package let span: ShardSpan?
  /// The epoch of this node's shard list.
  package let epoch: UInt64?

  package init(shard: ShardID?, span: ShardSpan? = nil, epoch: UInt64? = nil) {
    self.shard = shard
    self.span = span
    self.epoch = epoch
  }

  package static func == (a: Redirection, b: Redirection) -> Bool {
    a.shard == b.shard && a.span == b.span && a.epoch == b.epoch
  }
}

extension Problem {
  /// The reply to a call with `fs-route: direct` whose shard another node leads.
  package static func redirection(of operation: Operation, to leader: NodeID, shard: ShardID?) -> Problem {
    var problem = Problem(
      .wrongNode, "The request was not executed. Send it to \(leader), or omit `fs-route` to have it forwarded.")
    problem.leader = leader.description
    problem.table = operation.table
    problem.redirection = Redirection(shard: shard)
    return problem
  }
}
