import FSAdmin
import FSSchema
import FileStoreClient

/// `GET /v1/check`
struct StoredCheck: Codable {
  struct Run: Codable {
    var scope: String
    /// In seconds since 1970.
    var finished: Int64
    var totals: CheckResult.Totals
  }

  struct Damage: Codable {
    var database: String?
    var table: String?
    var problems: Int
  }

  /// Nil if no result has been stored.
  var last: Run?
  /// The objects that had problems when they were last checked.
  var damaged: [Damage]

  /// Returns nil after any failure. The timeout is short, because the rest of the status is useful without it.
  static func fetch(from cluster: Cluster) -> StoredCheck? {
    var request = ClientRequest(.get, "/v1/check")
    request.timeoutMilliseconds = 1000
    return try? Cluster.decode(Self.self, cluster.send(request).body, of: request.path)
  }

  func summary(at now: DateTime) -> String? {
    guard let last else { return nil }
    let age = Pretty.seconds(Double(max(now.seconds - last.finished, 0)))
    return Pretty.printable("Last check: \(last.scope), \(age) ago, \(last.totals.verdict).")
  }

  /// One line for the list of problems.
  var problem: String? {
    guard let first = damaged.first else { return nil }
    let count = Pretty.count(damaged.reduce(0) { $0 + $1.problems }, "problem")
    let others = damaged.count > 1 ? " and elsewhere" : ""
    return "A check has found \(count) in \(CheckResult.place(first.database, first.table))\(others). "
      + "Run `fscluster check` for the rows and the remedies, and again after the repair."
  }
}
