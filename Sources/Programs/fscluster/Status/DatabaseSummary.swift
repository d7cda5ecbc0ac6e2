import FSAdmin

/// The text forms of how many node failures each database tolerates.
struct DatabaseSummary {
  /// The most vulnerable one comes first.
  let databases: [ClusterInfo.Database]

  private static let namesMax = 3

  /// One line however many databases there are, or none if the server has listed none.
  var line: [String] {
    guard !databases.isEmpty else { return [] }
    let parts = databases.prefix(Self.namesMax).map { "\(Pretty.printable($0.name)) \(Self.tolerance(of: $0))" }
    let more = databases.count > Self.namesMax ? ["no other database fewer"] : []
    return ["Node failures tolerated: " + (parts + more).joined(separator: ", ")]
  }

  var table: [String] {
    let rows = databases.map { [Pretty.printable($0.name), String($0.replicas), Self.tolerance(of: $0)] }
    return rows.isEmpty ? [] : Pretty.table([["database", "replicas", "node failures tolerated"]] + rows, right: [1])
  }

  private static func tolerance(of database: ClusterInfo.Database) -> String {
    database.available ? String(database.failuresTolerated) : "0 (unavailable: quorum lost)"
  }
}
