import FSPrimitives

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

extension Replica {
  /// It follows its leader's rows.
  var isReadable: Bool { !isVacant && !place.isElsewhere }
}
