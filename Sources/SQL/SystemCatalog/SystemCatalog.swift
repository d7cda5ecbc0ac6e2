import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

/// The functions and system tables of PostgreSQL that FileStore implements, and its own. Each part is built when it is first used.
package struct SystemCatalog: BuiltInCatalog {
  package init() {}

  package var functions: FunctionTable { .builtIn }

  package func listedSettings(_ session: SessionState) throws -> [(name: String, summary: String)] {
    let listing = ParameterListing(session)
    return try listing.readableNames().map { ($0, listing.summary(of: $0)) }
  }

  package func systemTables(of version: PostgresVersion) -> SystemTableSet {
    SystemTableVersions.of(version).descriptors
  }

  package func read(
    _ table: SystemTableDescriptor, positions: [Int], keys: [SystemTableDescriptor.KeyValues]?, _ session: SessionState
  ) throws -> (
    vectors: [[Datum]], count: Int
  ) {
    try SystemTableVersions.of(table.version).table(table.oid).read(positions, keys: keys, session)
  }

  package func oid(named name: String, as type: SQLType, using names: NameResolver?, _ session: SessionState) throws
    -> OID
  {
    try ObjectAliases(session.access, session.statement, names: names).oid(named: name, as: type)
  }

  package func name(of oid: OID, as type: SQLType, using names: NameResolver?, _ session: SessionState) throws
    -> String?
  {
    try ObjectAliases(session.access, session.statement, names: names).name(of: oid, as: type)
  }
}

extension FunctionTable {
  /// The standard functions, and the system functions, which inspect or change the session and its catalog.
  static let builtIn: FunctionTable = {
    var table = FunctionTable.standard
    table.addSessionFunctions()
    table.addCatalogFunctions()
    table.addConfiguredSearchFunctions()
    table.addQueryingSearchFunctions()
    table.addObjectDescriptions()
    table.addExtensions()
    table.addTriggerFunctions()
    table.addRoutineFunctions()
    table.addAccessFunctions()
    table.addAdvisoryLockFunctions()
    table.addMonitoringFunctions()
    table.addSizeFunctions()
    SlotFunctions.add(to: &table)
    StatementFunctions.add(to: &table)
    CollationListing.addFunctions(to: &table)
    table.addNew(ToolFunctions.add)
    table.addNew(StatisticsImport.addFunctions)
    table.addNew(ExtensionListing.addFunctions)
    return table
  }()
}
