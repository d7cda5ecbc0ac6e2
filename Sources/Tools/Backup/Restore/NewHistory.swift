import FSAdmin
import Glibc

import struct FSPrimitives.Generation
import struct FSPrimitives.Timestamp

/// Moves a cluster into a later generation, so that nobody takes its restored data for the continuation of an earlier history
/// (Docs/Decisions/0316).
///
/// All timestamps are then above those of that history, whose cursors are rejected. The epoch of fencing tokens rises too.
package struct NewHistory {
  private let cluster: Cluster

  private static let path = "/v1/recovery"
  private static let timeoutSeconds = 60.0

  package init(_ cluster: Cluster) { self.cluster = cluster }

  /// Begins a history after that of a backup, unless the cluster is beyond it already. Returns a warning if that is impossible.
  func begin(afterTimestamp timestamp: UInt64) throws(CommandError) -> String? {
    let generation = Generation(of: Timestamp(timestamp)).ofNextHistory
    let consequence = "so fencing tokens and the cursors of change feeds can repeat those of the earlier cluster"
    guard generation <= .last else { return "the backup is from the last possible generation, " + consequence }
    guard try cluster.supportedClusterVersion() >= .fourth else {
      return
        "the cluster is at version 3, \(consequence). Finalize its upgrade, and run `fscluster recover --new-history`"
    }
    try enter(generation)
    return nil
  }

  /// Begins a history after the cluster's own, and after the generation `earlier` if that is later. Returns the new generation.
  package func begin(afterGeneration earlier: UInt8) throws(CommandError) -> UInt8 {
    struct Plan: Decodable { var generation: UInt8 }
    // The plan of a recovery has the next generation, and needs no quorum.
    let current = try cluster.decode(Plan.self, Self.path).generation - 1
    let generation = Generation(max(current, earlier)).ofNextHistory
    try enter(generation)
    return generation.rawValue
  }

  /// Returns once the cluster issues timestamps of that generation, or of a later one.
  private func enter(_ generation: Generation) throws(CommandError) {
    try cluster.call(.post, Self.path, body: BackupArchive.json(["generation": generation.description]))
    let deadline = Monotonic.now() + Self.timeoutSeconds
    while currentGeneration() ?? .zero < generation {
      guard Monotonic.now() < deadline else {
        throw .failed(
          "the cluster has not begun its new history after \(Pretty.seconds(Self.timeoutSeconds))",
          next: "Start all nodes, and run `fscluster recover --new-history`.")
      }
      usleep(50_000)
    }
  }

  /// Returns nil if the cluster issues no timestamp now.
  private func currentGeneration() -> Generation? {
    guard let snapshot = try? PinnedSnapshot.pin(cluster, for: "10s").snapshot else { return nil }
    try? PinnedSnapshot.release(snapshot, cluster)
    return UInt64(snapshot).map { Generation(of: Timestamp($0)) }
  }
}
