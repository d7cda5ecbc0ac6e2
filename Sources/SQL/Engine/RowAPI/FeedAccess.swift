import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSchema
import FSTables

/// Checks that a user may read changes. The checks throw 42501.
///
/// A feed can read a dropped table, whose name may belong to another one by now. Privileges are therefore looked up by the
/// identity of the stored table, never by its name alone.
struct FeedAccess {
  private let call: RowCall
  private let sources: FeedSources
  private var access: SessionAccess { call.access }

  init(_ call: RowCall, _ sources: FeedSources) {
    self.call = call
    self.sources = sources
  }

  /// Checks the right to follow one stored table, or all tables. With `isAudited`, it also records the access.
  func authorize(_ table: Table?, isAudited: Bool = false) throws {
    try access.require(.changes, to: "read changes")
    guard let table else { return try access.require(.readAllData, to: "read the changes of all tables") }
    guard let source = try sources.source(table) else {
      guard StorageName.isStored(table.name) else { return try authorize(implicit: table, isAudited: isAudited) }
      return try access.require(.readAllData, to: "read the changes of a stored table")
    }
    var requirements = source.requirements
    let needsSnapshot = try WatchedRows.hasLostStorage(source, call) && access.unmet(requirements) != nil
    if needsSnapshot || WatchedRows.applies(to: source, call) {
      for position in requirements.indices { requirements[position].unfilteredTable = nil }
    }
    try check(requirements, isAudited: isAudited)
    if needsSnapshot { throw Problem.replaced(source.table.descriptor) }
    // An access list under the storage's name may have been a successor's, unless the table is still current.
    guard source.table.descriptor.hasNamedStorage, source.end == nil, try !readsAllRows(),
      try !call.node.readRetention().isCurrent(table.id)
    else { return }
    try FeedAccess(call, FeedSources(call)).authorize(table)
  }

  private func check(_ requirements: [Requirement], isAudited: Bool) throws {
    if try isAudited || access.unmet(requirements) != nil { try access.authorize(requirements) }
  }

  /// The access list of an implicit table is stored under its name, and so applies only while the table has that name.
  private func authorize(implicit table: Table, isAudited: Bool) throws {
    let byName = [
      Requirement(object: Securable(SchemaDescriptor.standard, in: .standard), privileges: .usage),
      Requirement(object: Securable(typedStorage: table.name), privileges: .select),
    ]
    guard try !readsAllRows() else { return try check(byName, isAudited: isAudited) }
    // The list is read first. If the table is current afterwards, that list was not a successor's.
    let unmet = try access.unmet(byName)
    let retention = try call.node.readRetention()
    if retention.isCurrent(table.id), unmet == nil { return try check(byName, isAudited: isAudited) }
    if let converted = try requirements(ofConversionOf: retention.lineage(of: table.id)) {
      return try check(converted, isAudited: isAudited)
    }
    if retention.isCurrent(table.id) { try access.authorize(byName) }
    try access.require(.readAllData, to: "read the changes of a dropped table")
    try check(byName, isAudited: isAudited)
  }

  /// Whether neither privileges nor policies restrict the user. A table can have got policies with its conversion.
  ///
  /// A denial is not confirmed with the latest policy, because it only leads to the other checks.
  private func readsAllRows() throws -> Bool {
    guard !access.isAdministrator else { return true }
    let principal = try access.principal(in: access.policy())
    return principal.isSuperuser || principal.has(.readAllData) && principal.role?.bypassesRowSecurity == true
  }

  /// The access list of a converted table has moved to the table of SQL. Returns nil if there is none.
  private func requirements(ofConversionOf lineage: Timestamp?) throws -> [Requirement]? {
    guard let lineage else { return nil }
    return try sources.reading(.standard) { transaction in
      let table = transaction.stored.convertedTables.first { $0.conversion?.lineage == lineage.rawValue }
      return table.map { call.requirements(.select, on: $0) }
    }
  }
}
