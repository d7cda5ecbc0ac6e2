import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

/// The functions and system tables that every database has. Many of them describe sessions, so they are defined in a higher module.
package protocol BuiltInCatalog: Sendable {
  var functions: FunctionTable { get }
  func systemTables(of version: PostgresVersion) -> SystemTableSet
  /// Returns the settings that SHOW ALL lists for the current role.
  func listedSettings(_ session: SessionState) throws -> [(name: String, summary: String)]

  /// Returns one vector for each of the columns at these positions. Throws 42501 for a restricted table.
  ///
  /// With `keys`, the result has each row that has any of their values once, and may lack the other rows.
  func read(
    _ table: SystemTableDescriptor, positions: [Int], keys: [SystemTableDescriptor.KeyValues]?, _ session: SessionState
  ) throws -> (
    vectors: [[Datum]], count: Int
  )
  /// Converts between the name and the OID of an object, as `TypeContext` describes. Without `names`, the session's search path applies.
  func oid(named name: String, as type: SQLType, using names: NameResolver?, _ session: SessionState) throws -> OID
  func name(of oid: OID, as type: SQLType, using names: NameResolver?, _ session: SessionState) throws -> String?
}
