/// A table of `pg_catalog` or `information_schema`. Its rows are computed from the catalog when it is read.
///
/// The tables have the columns and OIDs of PostgreSQL 15. Node trees and access privileges are text.
final class SystemTable: Sendable {
  /// The values by column name. A missing value is false, zero or null.
  typealias Row = [String: Datum]

  let oid: OID
  let schema: OID
  let name: String
  let columns: [Field]
  private let makeRows: @Sendable (SystemView) throws -> [Row]

  static let all =
    relationTables + typeTables + clusterTables + accessTables + emptyTables + views + informationSchema
    + monitoringTables + timeZoneTables + routineTables
  /// The owner of the built-in objects.
  static let owner = SystemView.roleOID(Role.administratorName)

  /// `columns` lists `name:type` pairs. The type defaults to `oid`.
  init(
    _ oid: OID, _ name: String, in schema: SchemaDescriptor = .system, _ columns: String,
    rows: @escaping @Sendable (SystemView) throws -> [Row]
  ) {
    (self.oid, self.schema, self.name, makeRows) = (oid, schema.oid, name, rows)
    self.columns = columns.split(whereSeparator: \.isWhitespace).map { column in
      let parts = column.split(separator: ":").map(String.init)
      guard let type = SQLType(name: parts.count == 1 ? "oid" : parts[1]) else {
        preconditionFailure("a system column has a known type")
      }
      return Field(parts[0], type)
    }
  }

  /// Returns one vector for each column.
  func read(_ session: SessionState) throws -> (vectors: [[Datum]], count: Int) {
    let rows = try makeRows(SystemView(session: session, names: session.names()))
    let vectors = columns.map { column in
      let missing: Datum =
        column.type == .bool
        ? .bool(false) : column.type.isFloat ? .float(0) : column.type.isInteger || column.type.isOID ? .int(0) : .null
      return rows.map { $0[column.name] ?? missing }
    }
    return (vectors, rows.count)
  }
}

/// The OIDs of the system tables to which other system tables refer.
enum SystemOID {
  static let type: OID = 1247
  static let relation: OID = 1259
  static let defaultValue: OID = 2604
  static let constraint: OID = 2606
  static let namespace: OID = 2615
  static let rule: OID = 2618
}
