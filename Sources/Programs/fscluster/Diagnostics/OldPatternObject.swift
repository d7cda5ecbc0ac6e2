import FSAdmin
import FSFindings

import struct FSTables.ClusterVersion

/// A row of `fs_old_patterns()`: an object that still matches regular expressions with PCRE2.
struct OldPatternObject: Decodable {
  var database: String
  var kind: String
  var object: String
  var owner: String
  var statement: String

  /// The survey ends after this many databases have failed, so that an overloaded cluster does not delay the report.
  private static let failuresMax = 2

  var finding: Finding {
    // An escape would change the meaning of the statement.
    let isPrintable = Phrase.printable(statement) == statement && !statement.unicodeScalars.contains("`")
    let command = isPrintable ? "`\(statement)`" : "the statement that `SELECT * FROM fs_old_patterns()` returns for it"
    return Finding(
      kind: .oldPatterns, nodes: [],
      cause:
        "The \(kind) \(object) in the database \(database) still uses the regular expressions or other rules of release 1.2.",
      remedy: "To convert it, connect to that database as the role \(owner), and run \(command).")
  }

  /// Returns the objects of the databases to which the caller can connect. Before cluster version 4, none can be converted.
  static func all(in cluster: Cluster) -> [OldPatternObject] {
    struct Database: Decodable { var datname: String }
    let timeout = NodeSurveyor.timeoutMilliseconds
    let listing = """
      SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND pg_catalog.has_database_privilege(oid, 'CONNECT') \
      ORDER BY 1
      """
    guard let version = try? cluster.clusterVersion(), version >= ClusterVersion.fourth,
      let databases = try? cluster.query(Database.self, listing, timeoutMilliseconds: timeout)
    else { return [] }
    let query = "SELECT pg_catalog.current_database() AS database, * FROM pg_catalog.fs_old_patterns()"
    var objects: [OldPatternObject] = []
    var failures = 0
    for database in databases where failures < failuresMax {
      let found = try? cluster.query(OldPatternObject.self, query, in: database.datname, timeoutMilliseconds: timeout)
      objects += found ?? []
      if found == nil { failures += 1 }
    }
    return objects
  }
}
