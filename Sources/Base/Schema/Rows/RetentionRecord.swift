/// The value of a catalog's row for a stored table that is kept only for reads of the past (Docs/Decisions/0312).
///
///     storage | 00 | role
package struct RetentionRecord {
  /// The name of the stored table if a copy of the cluster can leave it out, and otherwise empty.
  package let storage: String
  /// The role that has dropped or replaced the table. The table counts against that role's share.
  package let role: String

  package init(storage: String, role: String) {
    self.storage = storage
    self.role = role
  }

  package init(_ value: [UInt8]) {
    let end = value.firstIndex(of: 0) ?? value.count
    storage = String(decoding: value[..<end], as: UTF8.self)
    role = String(decoding: value[end...].dropFirst(), as: UTF8.self)
  }

  package var value: [UInt8] { Array(storage.utf8) + [0] + Array(role.utf8) }
}
