import FSAdmin
import FileStoreClient

import struct FSTables.BackupResult

/// The results of backups, verifications and rehearsals that a cluster has recorded.
package struct RecordedBackups {
  package struct Result: Codable {
    package var bookmark: String
    package var kind: String
    /// The point of the last run that has succeeded, in microseconds since 1970.
    package var time: Int64?
    package var failure: String?
  }

  private struct Page: Decodable {
    struct Row: Decodable { var value: Result }
    var rows: [Row]
  }

  /// One page has the results of more than 300 destinations.
  private static let path = "/v1/tables/fs_settings/rows?start=backup_&end=backupa&limit=1000"

  package var results: [Result]

  package init(_ results: [Result]) { self.results = results }

  package init(of cluster: Cluster, timeoutMilliseconds: UInt32) throws(CommandError) {
    var request = ClientRequest(.get, Self.path)
    request.timeoutMilliseconds = timeoutMilliseconds
    results = try Cluster.decode(Page.self, cluster.send(request).body, of: Self.path).rows.map(\.value)
  }

  func result(_ kind: BackupResult.Kind, of bookmark: String) -> Result? {
    results.first { $0.kind == kind.name && $0.bookmark == bookmark }
  }

  /// One line with the latest points of any destination. Nil if nothing is recorded.
  package func summary(at now: Int64) -> String? {
    guard !results.isEmpty else { return nil }
    func age(_ kinds: BackupResult.Kind...) -> String {
      let times = results.filter { kinds.map(\.name).contains($0.kind) }.compactMap(\.time)
      return times.max().map { Pretty.seconds(Double(max(now - $0, 0)) / 1e6) + " old" } ?? "none"
    }
    return
      "Backups: last good \(age(.verification, .rehearsal)), newest \(age(.backup)), last rehearsed \(age(.rehearsal))."
  }
}
