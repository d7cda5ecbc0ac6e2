import FSAdmin
import FSSchema
import FileStoreClient

/// The cluster settings in a backup (Docs/Decisions/0210).
enum SavedSettings {
  private struct Page: Decodable {
    struct Row: Decodable { var name, value: String }
    var rows: [Row]
  }

  private static let prefix = "setting_"
  /// The range of the rows with that prefix. There are too few for a second page.
  private static let path = "/v1/tables/fs_settings/rows?start=setting_&end=settinga"

  /// Returns the values by name, spelled as for `fscluster settings set`. Nil if the cluster has set none.
  static func read(from cluster: Cluster) throws(CommandError) -> [String: String]? {
    let rows = try Cluster.decode(Page.self, cluster.call(.get, path)?.body ?? [], of: path).rows
    var values: [String: String] = [:]
    for row in rows { values[String(row.name.dropFirst(prefix.count))] = row.value }
    return values.isEmpty ? nil : values
  }

  /// Sets those that the cluster has not set itself, and returns a warning for each that differs afterwards. It can be repeated.
  static func restore(_ saved: [String: String], to cluster: Cluster) throws(CommandError) -> [String] {
    guard !saved.isEmpty else { return [] }
    let own = try read(from: cluster) ?? [:]
    var warnings: [String] = []
    for (name, value) in saved.sorted(by: { $0.key < $1.key }) where own[name] != value {
      if let kept = own[name] {
        warnings.append("the cluster keeps its setting \(name) = \(kept), and the backup has \(value)")
        continue
      }
      let body = BackupArchive.json(["value": value])
      let request = ClientRequest(.put, "/v1/settings/" + URLText.encoded(name), body: body, isSafeToRetry: true)
      guard let problem = try cluster.response(to: request).problem else { continue }
      guard problem.status < 500 else { throw Cluster.error(problem) }
      warnings.append("the backup's setting \(name) = \(value) was not restored: \(problem.detail)")
    }
    return warnings
  }
}
