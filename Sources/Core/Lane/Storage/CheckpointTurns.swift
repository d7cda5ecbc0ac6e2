import FSPrimitives
import FSRaft

/// Staggers the checkpoints of the voters. A node that writes pages syncs its log more slowly, but writes are not
/// delayed as long as a majority of the voters is not checkpointing.
///
/// Each node announces the start and the end of its checkpoints. Correctness does not depend on this: messages may be
/// lost, and an urgent checkpoint does not wait for its turn.
struct CheckpointTurns {
  /// The delay per seat. If several voters are due at once, the first one begins and the others hear of it in time.
  private static let step = Nanoseconds.milliseconds(20)

  /// The peers that are checkpointing, each with the latest time at which it finishes.
  private var writers: [(node: NodeID, until: Instant)] = []
  /// The time since which a due checkpoint has been free to begin.
  private var freeSince: Instant?

  /// Records that `node` is checkpointing for at most `time`. Zero means that the checkpoint has ended.
  mutating func heard(_ node: NodeID, writesFor time: Nanoseconds, at now: Instant) {
    writers.removeAll { $0.node == node }
    if time > .zero { writers.append((node, now + time)) }
  }

  mutating func lost(_ node: NodeID) { writers.removeAll { $0.node == node } }
  mutating func begun() { freeSince = nil }

  /// Returns whether the node with this seat may begin its due checkpoint.
  mutating func isTurn(of seat: VoterSeat, among voters: [Member], at now: Instant) -> Bool {
    writers.removeAll { $0.until <= now }
    let busy = writers.count { writer in voters.contains { $0.node == writer.node.host } }
    guard busy < seat.writersMax else {
      freeSince = nil
      return false
    }
    let since = freeSince ?? now
    freeSince = since
    return now - since >= Nanoseconds(CheckpointTurns.step.rawValue * UInt64(seat.number))
  }
}

/// A node's zero-based position among the voters.
struct VoterSeat: Equatable {
  var number: Int
  var voters: Int

  /// Returns nil if `me` is neither a voter nor a lane of one.
  init?(_ me: Member, _ voters: [Member]) {
    guard let number = voters.firstIndex(where: { me.node.isHost ? $0 == me : $0.node == me.node.host }) else {
      return nil
    }
    self.number = number
    self.voters = voters.count
  }

  /// The number of voters that can be slow without slowing a majority. Two voters cannot spare one, but still take
  /// turns.
  var writersMax: Int { max(1, (voters - 1) / 2) }

  /// The number of slots in a checkpoint interval. Each checkpoint fits in one slot, so that every voter gets a turn.
  var turns: Int { max(2, (voters + writersMax - 1) / writersMax) }
}
