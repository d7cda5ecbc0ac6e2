import FSSQLTypes

/// The properties of a database that can change, as an entry of the policy.
package struct DatabaseProperties: Codable, Equatable, Sendable {
  package var comment: String?
  /// Whether roles other than its owner may copy it.
  package var isTemplate = false
  package var allowsConnections = true
  /// The most sessions on one node, or nil for any number.
  package var connectionLimit: Int?
  package var replicas: ReplicaChoices?

  package init() {}

  package static func == (a: Self, b: Self) -> Bool {
    guard a.comment === b.comment, a.replicas == b.replicas, a.isTemplate == b.isTemplate else { return false }
    return a.allowsConnections == b.allowsConnections && a.connectionLimit == b.connectionLimit
  }

  package init(of database: DatabaseDescriptor, in policy: AccessPolicy) {
    self = policy[Self.key(of: database.oid)]?.database ?? DatabaseProperties()
  }

  package static func key(of database: OID) -> String { keyPrefix + String(database) }
  static func database(ofKey key: String) -> OID? { OID(key.dropFirst(keyPrefix.count)) }

  private static let keyPrefix = "database/"
}
