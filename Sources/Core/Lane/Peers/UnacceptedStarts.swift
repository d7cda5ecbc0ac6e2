import FSPrimitives
import FSRaft

/// A start of a peer's data directory that is not the accepted one.
final class UnacceptedStart {
  enum Standing: Equatable {
    /// Its boot history has not arrived.
    case unknown
    /// Its directory has started again, and that start has been accepted. Its payloads are merely late.
    case superseded
    /// Its history continues the accepted start, whose process may still be running.
    case waiting(starts: [Boots.Boot])
    /// It is an old copy or a clone. This is final.
    case rejected
  }

  let member: Member
  let nonce: UInt64
  let firstSeenAt: Instant
  var lastSeenAt: Instant
  var standing = Standing.unknown
  /// How often the accepted process has been asked whether it is running.
  var probeCount = 0
  /// When the next probe or direct reply may be sent.
  var nextMessageAt = Instant.zero
  /// Whether it has been rejected since its node last had a start accepted.
  var isReported = false

  init(of member: Member, nonce: UInt64, at now: Instant) {
    self.member = member
    self.nonce = nonce
    firstSeenAt = now
    lastSeenAt = now
  }

  /// The ID of the probes, which are status requests. It contains the random nonce, so a reply proves that its sender was running
  /// after this start. No other status request has the highest bit.
  var probeID: UInt64 { nonce | 1 << 63 }

  var waitingStarts: [Boots.Boot]? { if case .waiting(let starts) = standing { starts } else { nil } }
}

/// The unaccepted starts that a lane has seen most recently. They are kept in memory only.
struct UnacceptedStarts {
  /// A start that has been forgotten is judged again.
  private static let countMax = 256

  /// Ordered by when each was last seen.
  private(set) var all: [UnacceptedStart] = []

  /// Returns the record of a start that has just been seen, after adding it if necessary.
  mutating func note(_ nonce: UInt64, of member: Member, at now: Instant) -> UnacceptedStart {
    let index = all.lastIndex { $0.member == member && $0.nonce == nonce }
    let start = index.map { all[$0] } ?? UnacceptedStart(of: member, nonce: nonce, at: now)
    if let index { all.remove(at: index) }
    if all.count == Self.countMax { all.removeFirst() }
    all.append(start)
    start.lastSeenAt = now
    return start
  }

  /// Records that a start has been accepted in place of the one with the nonce `previous`.
  mutating func noteAccepted(_ nonce: UInt64, of member: Member, after previous: UInt64?, at now: Instant) {
    all.removeAll { $0.member == member && $0.nonce == nonce }
    for start in all where start.member.node.host == member.node.host { start.isReported = false }
    if let previous { note(previous, of: member, at: now).standing = .superseded }
  }
}
