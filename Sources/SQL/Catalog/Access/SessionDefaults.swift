import FSSQLTypes

/// The values of ALTER ROLE … SET or ALTER DATABASE … SET, as an entry of the policy.
package struct SessionDefaults: Codable, Sendable {
  package struct Assignment: Codable, Sendable {
    package let name: String
    package let value: String
  }

  /// Zero for all databases.
  package let database: OID
  /// Nil for all roles.
  package let role: String?
  package private(set) var assignments: [Assignment] = []

  /// Returns the stored defaults, which may be empty.
  package init(database: OID, role: String?, in policy: AccessPolicy) {
    self.database = database
    self.role = role
    assignments = policy[key]?.defaults?.assignments ?? []
  }

  package var key: String { "settings/\(database)/\(role ?? "")" }

  /// Nil removes the assignment.
  package mutating func set(_ name: String, to value: String?) {
    let position = assignments.firstIndex { $0.name.asciiLowercased === name.asciiLowercased }
    if let position { assignments.remove(at: position) }
    if let value { assignments.insert(Assignment(name: name, value: value), at: position ?? assignments.count) }
  }
}
