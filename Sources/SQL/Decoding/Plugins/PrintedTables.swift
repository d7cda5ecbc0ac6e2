import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// The tables of a plugin that has no publications and prints every logged table, as of the transaction that is being decoded.
///
/// `Printed` is what the plugin prepares once for each table and version of the catalog, such as the text of its names and types.
final class PrintedTables<Printed> {
  private let access: SessionAccess
  private let statement: StatementContext
  private let searchPath: [String]
  private var current: DecodedTransaction?
  /// Set while it differs from the transaction's.
  private var intermediateCatalog: CatalogSnapshot?
  /// By OID, with nil for a table that is left out. Never iterated.
  private var tables: [OID: Printed?] = [:]

  private static var tablesMax: Int { 4_096 }
  /// The work of describing one column (`WorkCounter`).
  private static var columnWork: Int { 64 }

  init(_ context: PluginContext) {
    access = context.access
    statement = context.statement
    searchPath = context.searchPath
  }

  /// The current or the last transaction.
  var transaction: DecodedTransaction {
    guard let current else { preconditionFailure("a change belongs to a transaction") }
    return current
  }

  /// The time of its commit in ISO style, whatever `DateStyle` is.
  var commitTime: String {
    let style = DateTimeStyle.standard.dates
    return String(utf8: DateTimeText.format(transaction.time, as: .timestamptz, in: statement.timeZone, style: style))
  }

  func begin(_ next: DecodedTransaction) {
    if next.catalogGeneration != current?.catalogGeneration || intermediateCatalog != nil { tables = [:] }
    current = next
    intermediateCatalog = nil
  }

  /// Replaces the catalog for the rest of the transaction.
  func use(_ catalog: CatalogSnapshot) {
    intermediateCatalog = catalog
    tables = [:]
  }

  /// Returns nil for an unlogged table, or if `prepare` does. Records the read in the audit log, and throws 58030 if that fails.
  ///
  /// `prepare` gets the table that stands for the changed one.
  func printed(_ changed: TableDescriptor, prepare: (TableDescriptor, NameResolver) throws -> Printed?) throws
    -> Printed?
  {
    if let known = tables[changed.oid] { return known }
    statement.charge(work: Self.columnWork * changed.columns.count)
    let names = NameResolver(
      intermediateCatalog ?? transaction.catalog, database: statement.database.name, searchPath: searchPath)
    let table = names.catalog.stored.logicalTable(of: changed)
    let found: Printed? = table.isPublishable ? try prepare(table, names) : nil
    if found != nil {
      let read = Requirement(
        object: Securable(Relation.table(table), in: access.identity.database), privileges: .select)
      try access.recordAccess([read], statement: "logical replication")
    }
    if tables.count >= Self.tablesMax { tables = [:] }
    tables[changed.oid] = .some(found)
    return found
  }
}

extension NameResolver {
  func schemaName(of table: TableDescriptor) -> String {
    catalog.schema(table.schema)?.name ?? SchemaDescriptor.standard.name
  }

  /// Returns the name of a type as `format_type` does without a modifier.
  func plainName(of type: SQLType) -> String {
    let element = type.element ?? type
    return type.definition == nil && (element == .bpchar || element == .bit)
      ? type.displayName : displayName(type, modifier: -1)
  }
}

extension TableDescriptor {
  /// Returns the positions of the columns with these ids, in ascending order.
  func positions(among ids: [UInt16]) -> [Int] {
    let wanted = Set(ids)
    return columns.indices.filter { wanted.contains(columns[$0].id) }
  }
}

extension SQLType {
  /// Whether the textual plugins print values without quotes.
  var isPrintedAsNumber: Bool { isNumber || self == .oid }

  /// The type that decides how a value is printed. A domain's values are always strings, whatever its base type is.
  var printedType: SQLType { isDomain ? .text : self }
}

extension SQLError {
  static func messageTooLarge(for table: TableDescriptor) -> SQLError {
    SQLError(
      .programLimitExceeded, "a row of table \"\(table.name)\" is larger than \(SQLLimits.messageBytesMax) bytes",
      hint: "Use pgoutput with the option binary.")
  }
}
