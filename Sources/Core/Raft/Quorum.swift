// Quorum arithmetic over configurations and numbers, independent of terms and logs.
//
// Every decision needs a majority of the voters and, in a joint configuration, also a majority of the outgoing voters.
// Groups are small, so quadratic selection without allocation is faster than sorting.

/// The result of a vote count so far.
package enum VoteOutcome: Equatable, Sendable {
  case won
  case lost
  case pending
}

extension Configuration {
  /// Returns the largest value that a quorum has reached: a majority of each voter list has at least this value.
  ///
  /// For match indexes, this is the index that may be committed. For send times, it is the latest time at which a
  /// quorum is known to have followed the leader.
  ///
  /// The result is never less than `known`. A caller that needs only larger values can pass it to save work.
  package func quorumValue(above known: UInt64 = 0, _ value: (Member) -> UInt64) -> UInt64 {
    let incoming = Configuration.majorityValue(of: voters, above: known, value)
    return outgoing.isEmpty ? incoming : min(incoming, Configuration.majorityValue(of: outgoing, above: known, value))
  }

  /// Returns the minimum value over all members.
  package func allMembersValue(_ value: (Member) -> UInt64) -> UInt64 {
    var smallest = UInt64.max
    for member in voters { smallest = min(smallest, value(member)) }
    for member in outgoing { smallest = min(smallest, value(member)) }
    for member in learners { smallest = min(smallest, value(member)) }
    return smallest
  }

  /// Returns `won` if a quorum granted the vote, and `lost` if a required majority can no longer be reached.
  package func outcome(granted: [Member], rejected: [Member]) -> VoteOutcome {
    let incoming = Configuration.majorityOutcome(of: voters, granted, rejected)
    guard !outgoing.isEmpty else { return incoming }
    let leaving = Configuration.majorityOutcome(of: outgoing, granted, rejected)
    if incoming == .lost || leaving == .lost { return .lost }
    return incoming == .won && leaving == .won ? .won : .pending
  }

  private static func majorityValue(
    of list: [Member], above known: UInt64, _ value: (Member) -> UInt64
  ) -> UInt64 {
    if list.count == 3 {
      let (a, b, c) = (value(list[0]), value(list[1]), value(list[2]))
      return max(known, min(a, b), min(max(a, b), c))
    }
    let majority = list.count / 2 + 1
    var best = known
    for member in list {
      let candidate = value(member)
      guard candidate > best else { continue }
      var reached = 0
      for other in list where value(other) >= candidate { reached += 1 }
      if reached >= majority { best = candidate }
    }
    return best
  }

  private static func majorityOutcome(of list: [Member], _ granted: [Member], _ rejected: [Member]) -> VoteOutcome {
    let majority = list.count / 2 + 1
    var (yes, no) = (0, 0)
    for member in list {
      if granted.contains(member) { yes += 1 } else if rejected.contains(member) { no += 1 }
    }
    if yes >= majority { return .won }
    return list.count - no < majority ? .lost : .pending
  }
}
