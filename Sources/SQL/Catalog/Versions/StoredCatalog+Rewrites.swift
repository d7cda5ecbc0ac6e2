import FSSQLTypes

extension StoredCatalog {
  /// The tables that take part in online rewrites, sorted by OID.
  package var markedTables: [TableDescriptor] { index.members(of: .markedTables).compactMap { $0.table } }

  /// Returns the tables of a job in the order in which they are marked, or nil if the job has marked none or has lost one.
  package func members(ofRewrite job: OID) -> [TableDescriptor]? {
    guard let members = markedTables.lazy.compactMap({ $0.rewrite?.job == job ? $0.rewrite?.members : nil }).first
    else { return nil }
    let tables = members.compactMap { table($0.table) }
    return tables.count == members.count ? tables : nil
  }
}
