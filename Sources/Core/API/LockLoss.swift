/// The reason why a transaction no longer holds one of its locks. The raw value completes a sentence after "because".
package enum LockLoss: String, CaseIterable, Sendable {
  case shardChanged = "the shard's leader changed, the shard was split or merged, or this node was unreachable"
  case taken = "the shard's leader changed, and another transaction took the lock first"
  case reclaimedTooLate = "the shard's leader changed, and this node did not reach the new leader in time"
  case expired = "the shard's leader did not hear from this node for too long"

  fileprivate var ending: String { ", because \(rawValue). \(Problem.runAgain)" }
}

extension Problem {
  package static let runAgain = "It was rolled back: run it again from the start."
  package static let failedRequestPrefix = "A request of the transaction to a shard failed with "

  /// - Parameter subject: What was locked, such as "row 1 of table t".
  package static func lostLock(on subject: String, _ loss: LockLoss) -> Problem {
    Problem(.serializationFailure, "The transaction lost its lock on " + subject + loss.ending)
  }

  /// Nil unless `lostLock` has made the problem, on this node or another.
  package var lockLoss: LockLoss? {
    code == .serializationFailure ? LockLoss.allCases.first { detail.hasSuffix($0.ending) } : nil
  }

  /// Whether the transaction was rolled back because a request to a shard failed, and not because of a conflict.
  package var isFailedRequest: Bool { code == .serializationFailure && detail.hasPrefix(Self.failedRequestPrefix) }
}
