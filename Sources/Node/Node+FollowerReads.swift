import Primitives
import Tables

// Reads that this node answers from what it has applied, whoever leads (`fs-read: follower`), and says how old that can be.
//
//     asks the leader at moment M: how far are you?  ──►  a read like any other, of no row
//                                                    ◄──  this version was the last one
//     applied that far here: all that was acknowledged before M is here
//
// So the age is counted by this node's clock alone, and an answer that comes late only makes the state look older than it is.

struct Freshness {
  /// Beyond it nothing is answered: the node is cut off, or cannot follow.
  static let ageMax = Nanoseconds.seconds(10)
  /// The leader is not asked more often, however many read.
  static let interval = Nanoseconds.milliseconds(100)

  private enum Question {
    case none
    case asked
    /// Answered; this version is not applied here yet.
    case answered(Timestamp, asked: Instant)
  }

  /// Everything that was acknowledged before this moment is applied here. Nil: nobody knows.
  private(set) var moment: Instant?
  private var question = Question.none

  /// Nil also when it is too old for an answer to begin.
  func age(_ now: Instant) -> Nanoseconds? {
    guard let moment, now - moment <= Self.ageMax else { return nil }
    return now - moment
  }

  /// The next question is due. One at a time, so that a node that lags under load does not start anew again and again.
  mutating func shouldAsk(_ now: Instant) -> Bool {
    guard case .none = question, moment.map({ now - $0 >= Self.interval }) ?? true else { return false }
    question = .asked
    return true
  }

  mutating func answered(_ version: Timestamp, asked: Instant) { question = .answered(version, asked: asked) }
  mutating func notAnswered() { question = .none }

  /// True when the state has become as fresh as the last answer says.
  mutating func applied(_ present: Timestamp) -> Bool {
    guard case .answered(let version, let asked) = question, present >= version else { return false }
    (moment, question) = (asked, .none)
    return true
  }
}

extension Node {
  /// Answers at once where that is possible.
  func admitFollowerRead(_ replica: Replica, _ request: PendingRequest) {
    if replica.hasLostState { return answer(request.origin, Reply(.restoring(leader: replica.leaderName))) }
    askHowFresh(replica)
    if !isBeingDropped(replica, request), staleness(of: replica) != nil, serveNow(replica, request) { return }
    guard let handle = requests.insert(request) else {
      statistics.overloaded += 1
      return answer(request.origin, Reply(.overloaded))
    }
    wheel.add(handle, deadline: request.deadline)
    if isBeingDropped(replica, request) { return requests.setStage(.waitingForLeader, of: handle) }
    route(handle)
  }

  func readHere(_ replica: Replica, _ handle: RequestHandle) {
    // Catching up takes seconds, and the leader answers at once.
    let isBehind = replica !== system && replica.raft.isCatchingUp && staleness(of: replica) == nil
    if !replica.isReadable || isBehind, let request = requests[handle], case .follower(let read) = request.operation {
      return gather(handle, request, nil) { _ in read }
    }
    if replica.hasLostState { return finish(handle, Reply(.restoring(leader: replica.leaderName))) }
    if staleness(of: replica) != nil { return runRead(handle) }
    requests.setStage(.waitingForFreshness, of: handle)
    askHowFresh(replica)
  }

  /// How old the applied state can be at most; nil when that is not known.
  func staleness(of replica: Replica) -> Nanoseconds? {
    replica.canRead(at: now) ? .zero : replica.hasLostState ? nil : replica.freshness.age(now)
  }

  func askHowFresh(_ replica: Replica) {
    guard replica.freshness.shouldAsk(now) else { return }
    admit(
      PendingRequest(
        origin: .freshness(replica.shard, asked: now), deadline: now + .seconds(2), shard: replica.shard,
        operation: .presentVersion, stage: .waitingForLeader))
  }

  /// The answer to `askHowFresh`.
  func toldHowFresh(_ replica: Replica, _ reply: Reply, asked: Instant) {
    if let version = reply.snapshot {
      replica.freshness.answered(version, asked: asked)
      return noteFreshness(replica)
    }
    replica.freshness.notAnswered()
    for handle in waitingForFreshness(of: replica) { finish(handle, Reply(reply.problem ?? .noQuorum)) }
  }

  /// Something was applied, or the leader has answered.
  func noteFreshness(_ replica: Replica) {
    guard replica.freshness.applied(replica.presentVersion) else { return }
    for handle in waitingForFreshness(of: replica) { readHere(replica, handle) }
  }

  private func waitingForFreshness(of replica: Replica) -> [RequestHandle] {
    requests.handles { $0.shard == replica.shard && $0.stage == .waitingForFreshness }
  }
}

extension Replica {
  /// It follows its leader's rows.
  var isReadable: Bool { !isVacant && !place.isElsewhere }
}
