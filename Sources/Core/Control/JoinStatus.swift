import FSTables

// A node joins with a single-use token (Docs/Decisions/0030). Each step is safe to retry.
//
//     enrol ─► the token is consumed and the node is in the node directory ─► it gets its certificate and starts
//           ─► enter ─► learner ─► voter

/// The progress of a joining node, as far as this node knows it.
package struct JoinStatus: Sendable {
  package let record: JoinRecord
  package let address: String
  /// The value of `member` in `/v1/nodes`.
  package let member: String?
  /// Whether this node has recently received a message from the joining node.
  package let isHeard: Bool
}
