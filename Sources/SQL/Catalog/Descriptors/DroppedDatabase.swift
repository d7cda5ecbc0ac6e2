/// The record that a dropped database leaves until its storage has been removed. Feeds can still read its last changes.
///
/// Its JSON is that of the descriptor, with one further field that earlier releases ignore.
package struct DroppedDatabase: Codable {
  private enum CodingKeys: CodingKey { case connectingRoles }

  package let descriptor: DatabaseDescriptor
  /// The roles that had CONNECT, since the access list is dropped with the database. Nil stands for all roles.
  private let connectingRoles: [String]?

  package init(_ descriptor: DatabaseDescriptor, in policy: AccessPolicy) {
    let grantees = policy.list(of: Securable(descriptor)).items.filter { $0.privileges.contains(.connect) }.map(
      \.grantee)
    self.descriptor = descriptor
    connectingRoles = grantees.contains(AccessList.Item.everyone) ? nil : grantees
  }

  package init(from decoder: any Decoder) throws {
    descriptor = try DatabaseDescriptor(from: decoder)
    connectingRoles = try decoder.container(keyedBy: CodingKeys.self).decodeIfPresent(
      [String].self, forKey: .connectingRoles)
  }

  package func encode(to encoder: any Encoder) throws {
    try descriptor.encode(to: encoder)
    var container = encoder.container(keyedBy: CodingKeys.self)
    try container.encodeIfPresent(connectingRoles, forKey: .connectingRoles)
  }

  /// Whether a role could connect to the database when it was dropped.
  package func admits(_ principal: Principal) -> Bool {
    principal.isSuperuser || connectingRoles?.contains { principal.inherits($0) } ?? true
  }
}
