/// The major version of PostgreSQL that a session reports, and whose system tables it has (Docs/Decisions/0228).
///
/// It does not change the syntax, the functions or the results of other statements.
package enum PostgresVersion: UInt8, CaseIterable, Codable, Comparable, Sendable {
  case v15 = 15
  case v16, v17

  package static let parameterName = "filestore.postgres_version"

  package init?(setting: String) {
    guard let number = UInt8(setting) else { return nil }
    self.init(rawValue: number)
  }

  /// The value of `server_version_num`.
  package var number: Int { Int(rawValue) * 10_000 }

  package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}
