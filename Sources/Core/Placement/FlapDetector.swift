import FSPrimitives
import FSRaft

/// Detects flapping nodes. A single outage is treated as a restart and does not make a node suspect.
package struct FlapDetector: Sendable {
  private struct Record {
    let member: Member
    var isSilent = false
    var returnedAt: Instant?
    var hasRelapsed = false
  }

  private var records: [Record] = []

  package init() {}

  /// Records the current node states. `period` is `PlacementSettings.suspectFor`. A node is tracked from its first
  /// response.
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
