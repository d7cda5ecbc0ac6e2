import FSCheckers
import FSPrimitives
import FSTables

/// The successful requests of two linked clusters and their changes of roles, in the world's time. It checks that:
/// - a cluster acknowledges nothing once a later primary has acknowledged a write;
/// - an automatic promotion loses only writes that were acknowledged within one period of the documented length;
/// - a switchover loses none.
struct FailoverHistory {
  struct Success {
    /// The last term in which the cluster was the primary.
    var term: UInt64
    var sentAt: Instant
    /// The node has decided on its reply between these two times.
    var repliedAfter: Instant
    var receivedAt: Instant
    /// The timestamp of a write. Nil for a linearizable read.
    var version: Timestamp?
  }

  struct RoleChange {
    /// The new primary's term.
    var term: UInt64
    /// Nil if a former primary has taken its role back.
    var handover: LinkRecord.Handover?
    var isAutomatic: Bool
  }

  /// In the order of their receipt.
  var successes: [Success] = []
  var changes: [RoleChange] = []

  func violation(lossBound: Nanoseconds) -> Violation? {
    changes.lazy.compactMap { overlap(at: $0) ?? loss(at: $0, bound: lossBound) }.first
  }

  private func overlap(at change: RoleChange) -> Violation? {
    guard let first = successes.first(where: { $0.term >= change.term && $0.version != nil }) else { return nil }
    let late = successes.first { success in
      // A read can take effect when it arrives, and the writes before a switchover's fence are kept.
      let isKept = success.version == nil || change.handover?.isPlanned == true
      return success.term < change.term && (isKept ? success.sentAt : success.repliedAfter) > first.receivedAt
    }
    return late.map { Violation(rule: "only one cluster acts as the primary", detail: "\($0) follows \(first)") }
  }

  private func loss(at change: RoleChange, bound: Nanoseconds) -> Violation? {
    guard let handover = change.handover else { return nil }
    let lost = successes.filter { $0.term + 1 == change.term && $0.version ?? .zero > handover.kept.timestamp }
    guard let start = lost.first?.receivedAt, let end = lost.map(\.repliedAfter).max() else { return nil }
    let detail = "term \(change.term) lacks \(lost.count) writes that were acknowledged from \(start) to \(end)"
    if handover.isPlanned { return Violation(rule: "a switchover loses no write", detail: detail) }
    return change.isAutomatic && end - start > bound
      ? Violation(rule: "the loss stays within its bound", detail: detail) : nil
  }
}
