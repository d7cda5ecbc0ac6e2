import FSTables

// A node joins with a token that is good for one node (Docs/Decisions/0030). Each step may be repeated.
//
//     enrol ─► the token is used up, the node is in the address book ─► it gets its certificate, and starts ─► enter ─► learner, voter

/// How far the node of a token is, as far as this one knows.
package struct JoinStanding: Sendable {
  package let record: JoinRecord
  package let address: String
  /// As `member` of `/v1/nodes`.
  package let member: String?
  /// It has just said something to this node.
  package let isHeard: Bool
}
