/// A call of the HTTP API about the caller, the access policy or the audit log.
package enum AccessCall: Equatable, Sendable {
  case identity
  /// A nil user is the caller. `hasPassword` says whether the caller has logged in with one.
  case issueToken(user: String?, lifetimeSeconds: UInt64, hasPassword: Bool = false)
  case listTokens
  case revokeToken(serial: String)
  case readAudit(after: UInt64, limit: Int)
  /// With nil, the database follows the cluster setting.
  case setReplicas(database: String, count: UInt32?)
}
