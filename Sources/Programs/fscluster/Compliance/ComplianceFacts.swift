/// A group of compliance rules that rely on the same facts.
enum ComplianceCheck: String, CaseIterable, Encodable {
  case tls, faults, encryption, certificates, audit, roles, grants, tokens, backup
}

/// What `fscluster compliance` has found out about a cluster. Times are in seconds since 1970.
///
/// The facts of a check that was skipped or that failed are empty.
struct ComplianceFacts {
  /// One node's response to `GET /v1/encryption`.
  struct Encryption {
    var node: String
    var isEnabled: Bool
    /// Nil if the node does not know when its data key was created.
    var keyCreated: Int64?
    var oldKeys = 0
    var hasPlaintext = false
  }

  struct Certificate: Equatable {
    /// The node that uses the certificate; nil for a CA.
    var node: String?
    var subject: String
    var begins, expires: Int64
  }

  /// Privileges that all roles have on an object.
  struct PublicGrant: Equatable {
    var database: String
    var objects: AccessStatement.Objects
    var privileges: [AccessStatement.Privilege]
  }

  struct Token {
    var serial, user: String
    var created, expires: Int64
  }

  struct Backups {
    var location: String
    /// The latest time of this cluster that can be restored; nil if there is no backup of it.
    var newest: Int64?
    /// Descriptions of missing or damaged files.
    var problems: [String] = []
  }

  /// Why some facts of a check are missing.
  struct Gap {
    var check: ComplianceCheck
    var reason: String
    var advice: String?
  }

  var now: Int64
  var nodesWithoutTLS: [String] = []
  var nodesWithFaults: [String] = []
  var encryption: [Encryption] = []
  var certificates: [Certificate] = []
  var audit: AuditVerification?
  var roles: [RoleInfo] = []
  var publicGrants: [PublicGrant] = []
  var tokens: [Token] = []
  var backups: Backups?
  var gaps: [Gap] = []
}
