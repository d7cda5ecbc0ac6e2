import FSPrimitives

/// The messages of one turn for another lane of the same node. It replaces a payload, and is never encoded.
///
/// The messages are `Sendable` values whose buffers have atomic reference counts, so both lanes may hold them at once.
package struct LaneBatch: Sendable {
  package let sender: NodeID
  package let receiver: NodeID
  package let envelope: PayloadEnvelope
  package let messages: [PeerMessage]
  /// An estimate of the memory of the messages, for the limits on queues.
  package let byteCount: Int
}

extension PeerMessage {
  /// An estimate of the memory that the message holds as a value, in bytes.
  var heldBytes: Int {
    let variable =
      switch self {
      case .forward(_, _, _, _, let operation): operation.byteCount
      case .forwardReply(_, .replied(let reply)), .diagnosticReply(_, let reply): reply.body.count
      case .forwardsPending(let ids), .forwardsMissing(let ids): 8 * ids.count
      case .report(let report): MemoryLayout<ShardReport>.stride * report.shards.count
      case .transactions(.report(let report)): 8 * report.active.count + 16 * report.waits.count
      default: 0
      }
    return byteCountGuess + variable
  }
}
