import Primitives
import Raft

/// Which nodes come and go. One silence is a restart, and held against nobody.
package struct Silences: Sendable {
  private struct Record {
    let member: Member
    var isSilent = false
    var returnedAt: Instant?
    var hasRelapsed = false
  }

  private var records: [Record] = []

  package init() {}

  /// Takes the members as they are now; `period` is `PlacementSettings.suspectFor`. A node is watched from when it first answers.
  package mutating func observe(_ nodes: [NodeView], at now: Instant, period: Nanoseconds) {
    records = nodes.compactMap { node in
      let isSilent = node.state >= .down
      guard var record = records.first(where: { $0.member == node.member }) else {
        return isSilent ? nil : Record(member: node.member)
      }
      if record.isSilent, !isSilent { record.returnedAt = now }
      if !record.isSilent {
        let isRecent = record.returnedAt.map { now - $0 < period } ?? false
        record.hasRelapsed = isRecent && (isSilent || record.hasRelapsed)
      }
      record.isSilent = isSilent
      return record
    }
  }

  package func isSuspect(_ member: Member) -> Bool { records.contains { $0.member == member && $0.hasRelapsed } }
}
