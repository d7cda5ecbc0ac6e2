/// What has become of the hints with which a plan was made.
package final class HintReport: Sendable {
  /// The texts of the hints that the plan follows.
  package let followed: [String]
  /// Each execution sends these. They repeat parts of the hints' text, and name nothing else.
  package let notices: [String]

  package init(followed: [String], notices: [String]) {
    self.followed = followed
    self.notices = notices
  }

  /// The approximate memory, including that of the constraints in the plan.
  package var byteCount: Int { (followed + notices).reduce(0) { $0 + 64 + 4 * $1.utf8.count } }
}

/// Says whether a join meets one of the statement's `JoinRule`s.
package struct HintOutcome {
  /// The rule's position among those of all hints.
  package let rule: Int
  package let isMet: Bool

  package init(rule: Int, isMet: Bool) {
    self.rule = rule
    self.isMet = isMet
  }
}
