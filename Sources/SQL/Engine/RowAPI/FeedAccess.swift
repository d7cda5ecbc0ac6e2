import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSchema

/// Checks that a user may read changes: the role `fs_changes`, and the `TableGate` of each table. The checks throw 42501.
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
    try authorizeDatabase(of: table.name)
    guard let source = try sources.shown(table) else {
      guard StorageName.isStored(table.name) else { return try authorize(implicit: table, isAudited: isAudited) }
      return try access.require(.readAllData, to: "read the changes of a stored table")
    }
    let whole = source.gate.requirements(.select, on: .whole)
    let needsSnapshot = try WatchedRows.hasLostStorage(source, call) && access.unmet(whole) != nil
    let isFiltered = needsSnapshot || WatchedRows.applies(to: source, call)
    try check(isFiltered ? source.gate.requirements(.select, on: .visibleRows) : whole, isAudited: isAudited)
    if needsSnapshot { throw Problem.replaced(source.table.descriptor) }
    // An access list under the storage's name may have been a successor's, unless the table is still current.
    guard !StorageName.isStored(table.name), source.table.descriptor.hasNamedStorage, source.end == nil,
      try !readsAllRows(),
      try !call.node.readRetention().isCurrent(table.id)
    else { return }
    try FeedAccess(call, FeedSources(call)).authorize(table)
  }

  /// Checks CONNECT for the database of a stored table. That also protects what has no gate: indexes and the catalog.
  func authorizeDatabase(of storage: String) throws {
    guard !access.isAdministrator else { return }
    switch try sources.database(of: storage) {
    case .existing(let database): try check([TableGate.connection(to: database)], isAudited: false)
    case .dropped(let record, _):
      try access.require("permission denied for database \(record.descriptor.name)", record.admits)
    // Without its definitions, nothing of it is shown.
    case .removed: break
    }
  }

  private func check(_ requirements: [Requirement], isAudited: Bool) throws {
    if try isAudited || access.unmet(requirements) != nil { try access.authorize(tableUse: requirements) }
  }

  /// The access list of an implicit table is stored under its name, and so applies only while the table has that name.
  private func authorize(implicit table: Table, isAudited: Bool) throws {
    let byName = TableGate(typedStorage: table.name).requirements(.select, on: .whole)
    guard try !readsAllRows() else { return try check(byName, isAudited: isAudited) }
    // The list is read first. If the table is current afterwards, that list was not a successor's.
    let unmet = try access.unmet(byName)
    let retention = try call.node.readRetention()
    if retention.isCurrent(table.id), unmet == nil { return try check(byName, isAudited: isAudited) }
    if let converted = try requirements(ofConversionOf: retention.lineage(of: table.id)) {
      return try check(converted, isAudited: isAudited)
    }
    if retention.isCurrent(table.id) { try access.authorize(tableUse: byName) }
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
      return table.map { call.gate(of: $0).requirements(.select, on: .whole) }
    }
  }
}
