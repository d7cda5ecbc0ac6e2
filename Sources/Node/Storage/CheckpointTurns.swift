import FSPrimitives
import FSRaft

/// Whose turn it is to make a checkpoint. A node that writes pages is slower to make the log durable; no write waits for it
/// while a majority of the voters is as fast as ever.
///
/// Each node says to the others when it begins and when it has ended. Nothing depends on that: a message may be lost, and a
/// checkpoint that presses does not wait for its turn.
struct CheckpointTurns {
  /// Of those whose turn has come at the same time the first voter begins, and the next ones so much later each: by then they
  /// have heard of it.
  private static let step = Nanoseconds.milliseconds(20)

  /// The others that write one, and until when at the latest.
  private var writers: [(node: NodeID, until: Instant)] = []
  /// Since when one that is due could begin.
  private var freeSince: Instant?

  /// - Parameter time: how long it may take; zero when it has ended.
  mutating func heard(_ node: NodeID, writesFor time: Nanoseconds, at now: Instant) {
    writers.removeAll { $0.node == node }
    if time > .zero { writers.append((node, now + time)) }
  }

  mutating func lost(_ node: NodeID) { writers.removeAll { $0.node == node } }
  mutating func begun() { freeSince = nil }

  /// Whether the node with this seat may begin the one that is due.
  mutating func isTurn(of seat: VoterSeat, among voters: [Member], at now: Instant) -> Bool {
    writers.removeAll { $0.until <= now }
    let busy = writers.count { writer in voters.contains { $0.node == writer.node } }
    guard busy < seat.writersMax else {
      freeSince = nil
      return false
    }
    let since = freeSince ?? now
    freeSince = since
    return now - since >= Nanoseconds(CheckpointTurns.step.rawValue * UInt64(seat.number))
  }
}

/// The place of a node among the voters, counted from 0.
struct VoterSeat: Equatable {
  var number: Int
  var voters: Int

  /// Nil for who does not vote.
  init?(_ me: Member, _ voters: [Member]) {
    guard let number = voters.firstIndex(of: me) else { return nil }
    self.number = number
    self.voters = voters.count
  }

  /// So many voters may be slow, and a majority is not. Two cannot spare any, and take turns all the same.
  var writersMax: Int { max(1, (voters - 1) / 2) }

  /// Into so many parts the way from one checkpoint to the next is cut; it is made in one of them, so that all have a turn.
  var turns: Int { max(2, (voters + writersMax - 1) / writersMax) }
}
