import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Sets and resets the storage parameters `expiry_column`, `expiry_interval` and `expiry_paused` (Docs/Decisions/0220 and 0318).
/// `ExpiryReaction` does the rest.
struct ExpiryEditor: TableOptionEditor {
  /// The part of a descriptor that the parameters change.
  private struct Definition: Equatable {
    var column: UInt16?
    var options: ExpiryOptions
    var isRevoked: Bool

    init(of table: TableDescriptor) {
      column = table.expiryColumn
      options = table.expiryOptions
      isRevoked = table.isExpiryRevoked
    }

    /// The interval is reset too, because it would otherwise apply to the next column that is chosen.
    mutating func resetColumn() {
      column = nil
      options.intervalSeconds = nil
      options.wait = nil
      isRevoked = false
    }
  }

  static let parameter = TableDescriptor.expiryParameter
  private static let parameters = [parameter, ExpiryOptions.intervalParameter, ExpiryOptions.pauseParameter]

  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor.locking(.exclusive) }

  static func owns(parameter name: String) -> Bool { parameters.contains(name) }

  /// Applies the SET and RESET clauses of a statement. Throws 22023, 42703, 42804, 42809, 0A000 or 55000.
  func alter(_ name: Syntax.Name, _ changes: [Syntax.HintChange]) throws {
    guard let oid = try apply(changes, to: name) else { return }
    // They create the indexes through which the due rows are counted.
    try editor.runReactions()
    try ExpiryAnnouncer(editor).announceChange(of: oid)
  }

  func define(empty name: Syntax.Name, _ changes: [Syntax.HintChange]) throws { _ = try apply(changes, to: name) }

  /// Returns the table if rows may have become due.
  private func apply(_ changes: [Syntax.HintChange], to name: Syntax.Name) throws -> OID? {
    let mentions = try Self.mentions(in: changes)
    guard !mentions.isEmpty, case .table(let found)? = try editor.lockRelation(name) else { return nil }
    let hasExpiry = found.expiryColumn != nil || found.isExpiryRevoked || found.expiryOptions != ExpiryOptions()
    guard hasExpiry || mentions.contains(where: { $0.value != nil }) else { return nil }
    guard !found.oid.isTemporary else { throw SQLError.unsupported("the expiry of rows in a temporary table") }
    guard let table = try editor.lockTable(name) else { return nil }
    let old = Definition(of: table)
    let new = try definition(of: table, with: mentions)
    guard new != old else { return nil }
    if new.options.intervalSeconds != nil { try editor.node.require(.fourth, for: ExpiryOptions.intervalParameter) }
    if new.options.isPaused { try editor.node.require(.fourth, for: ExpiryOptions.pauseParameter) }
    try editor.transaction.triggers.checkHasNoEvents(.table(table), command: "ALTER TABLE")
    try save(new, of: table.oid)
    let isResumed = old.options.isPaused && !new.options.isPaused
    let hasNewRule = new.column != old.column || new.options.intervalSeconds != old.options.intervalSeconds
    return isResumed || new.column != nil && hasNewRule ? table.oid : nil
  }

  /// Returns the last mention of each parameter, with that of the column first.
  private static func mentions(in changes: [Syntax.HintChange]) throws -> [Syntax.StorageParameter] {
    var all: [Syntax.StorageParameter] = []
    for case .parameters(let list) in changes {
      for name in parameters where list.count(where: { $0.name == name && $0.value != nil }) > 1 {
        throw SQLError.invalidParameter("parameter \"\(name)\" specified more than once")
      }
      all += list
    }
    return parameters.compactMap { name in all.last { $0.name == name } }
  }

  private func definition(of table: TableDescriptor, with mentions: [Syntax.StorageParameter]) throws -> Definition {
    var definition = Definition(of: table)
    for mention in mentions {
      switch (mention.name, mention.value) {
      case (ExpiryOptions.pauseParameter, let text): try definition.options.setPause(text)
      case (ExpiryOptions.intervalParameter, let text):
        try definition.options.setInterval(text)
        guard definition.column == nil, definition.options.intervalSeconds != nil else { continue }
        throw SQLError(
          .invalidParameterValue, "table \"\(table.name)\" has no expiry column",
          hint: "Set \(Self.parameter) and \(mention.name) in one statement.")
      case (_, let column?):
        definition.column = table.columns[try table.position(of: Syntax.Name(name: column))].id
        definition.isRevoked = false
      case (_, nil): definition.resetColumn()
      }
    }
    return definition
  }

  func columnIsDropped(from oid: OID) throws {
    var definition = Definition(of: try editor.lockTable(oid))
    definition.resetColumn()
    try save(definition, of: oid)
  }

  /// Removes the column after a change of owners. The interval stays, because the column without it would make more rows due.
  func revokeColumn(of oid: OID) throws {
    var definition = Definition(of: try editor.lockTable(oid))
    definition.column = nil
    definition.isRevoked = try editor.node.isFinalized(at: .fourth)
    try save(definition, of: oid)
  }

  /// The descriptors of the partitions are written too, because a deletion locks only that of its own partition.
  private func save(_ definition: Definition, of oid: OID) throws {
    try editor.updateTable(oid) { table in
      table.expiryColumn = definition.column
      table.expiryOptions = definition.options
      table.isExpiryRevoked = definition.isRevoked
    }
    try editor.hierarchy.invalidateWriters(below: oid)
  }
}
