import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// A table of `pg_catalog` or `information_schema`. Its rows are computed from the catalog when it is read.
///
/// A table of PostgreSQL 15 has all of its columns in their order, or does not exist here and raises 0A000
/// (Docs/Decisions/0076).
package final class SystemTable: Sendable {
  /// The values by column name. A missing value is null in `information_schema`, and false, zero or null elsewhere.
  /// In `information_schema`, a column `X_catalog` has the database's name wherever `X_schema` has a value.
  package typealias Row = [String: Datum]
  typealias RowSource = @Sendable (SystemView) throws -> [Row]

  let descriptor: SystemTableDescriptor
  private let makeRows: RowSource
  /// Returns the rows that describe the system tables, which are the same in every database and for every user.
  private let makeBuiltInRows: RowSource?
  /// Those rows as one vector for each column, once they have been read.
  private let builtInVectors = SessionMutex<[[Datum]]?>(nil)

  static let all: [SystemTable] = [
    relationTables, typeTables, indexingTables, clusterTables, accessTables, emptyTables, views, informationSchema,
    monitoringTables, timeZoneTables, routineTables,
  ].flatMap { $0 }
  static let descriptors = SystemTableSet(all.map(\.descriptor))
  /// Never iterated.
  private static let byOID = Dictionary(uniqueKeysWithValues: all.map { ($0.descriptor.oid, $0) })

  /// The owner of the built-in objects.
  static let owner = SystemView.roleOID(Role.administratorName)

  /// Returns the table to which one of `descriptors` belongs.
  static func described(by descriptor: SystemTableDescriptor) -> SystemTable {
    guard let table = byOID[descriptor.oid] else {
      preconditionFailure("a system table's descriptor comes from its table")
    }
    return table
  }

  /// Defines a table with the schema and the columns that it has in PostgreSQL. The OID defaults to the generated one.
  init(_ name: String, oid: OID? = nil, builtInRows: RowSource? = nil, rows: @escaping RowSource) {
    guard let table = PostgresTables.table(named: name) else { preconditionFailure("PostgreSQL has the table \(name)") }
    descriptor = SystemTableDescriptor(
      oid: oid ?? table.oid, schema: table.schema.oid, name: name, columns: table.columns.map(PostgresTables.field))
    makeRows = rows
    makeBuiltInRows = builtInRows
  }

  /// Defines a table of `pg_catalog` with columns of its own, as `name:type` pairs. The type defaults to `oid`.
  init(_ oid: OID, _ name: String, _ columns: String, rows: @escaping RowSource) {
    let fields = columns.split(whereSeparator: \.isWhitespace).map(PostgresTables.field)
    descriptor = SystemTableDescriptor(oid: oid, schema: SchemaDescriptor.system.oid, name: name, columns: fields)
    makeRows = rows
    makeBuiltInRows = nil
  }

  private var columns: [Field] { descriptor.columns }

  /// Returns one vector for each of the columns at these positions. Throws 42501 for a restricted table.
  func read(_ positions: [Int], _ session: SessionState) throws -> (vectors: [[Datum]], count: Int) {
    if descriptor.isRestricted {
      try session.access.require("permission denied for table \(descriptor.name)") { $0.isSuperuser }
    }
    let view = SystemView(session: session, names: try session.names())
    let builtIn = try builtInColumns(view)
    let rows = try makeRows(view)
    let database = Datum.text(view.names.database)
    let vectors = positions.map { position in
      guard namesDatabase(position) else { return builtIn[position] + vector(position, of: rows) }
      return (builtIn[position + 1] + vector(position + 1, of: rows)).map { $0.isNull ? .null : database }
    }
    return (vectors, builtIn[0].count + rows.count)
  }

  private func builtInColumns(_ view: SystemView) throws -> [[Datum]] {
    if let vectors = builtInVectors.withLock({ $0 }) { return vectors }
    let rows = try makeBuiltInRows?(view) ?? []
    let vectors = columns.indices.map { vector($0, of: rows) }
    builtInVectors.withLock { $0 = vectors }
    return vectors
  }

  private func vector(_ position: Int, of rows: [Row]) -> [Datum] {
    let column = columns[position]
    let missing = missingValue(of: column.type)
    return rows.map { $0[column.name] ?? missing }
  }

  private func missingValue(of type: SQLType) -> Datum {
    guard descriptor.schema == SchemaDescriptor.system.oid else { return .null }
    if type == .bool { return .bool(false) }
    return type.isFloat ? .float(0) : type.isInteger || type.isOID ? .int(0) : .null
  }

  /// Whether this is a column `X_catalog` of `information_schema`, which directly precedes its `X_schema`.
  private func namesDatabase(_ position: Int) -> Bool {
    descriptor.schema == SchemaDescriptor.information.oid && position + 1 < columns.count
      && columns[position].name.hasSuffix("_catalog") && columns[position + 1].name.hasSuffix("_schema")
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
