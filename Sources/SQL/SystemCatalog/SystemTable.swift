import Synchronization

/// A table of `pg_catalog` or `information_schema`. Its rows are computed from the catalog when it is read.
///
/// A table of PostgreSQL 15 has all of its columns in their order, or does not exist here and raises 0A000
/// (Docs/Decisions/0076). Stored views refer to a system table by its OID, so an OID must never change.
final class SystemTable: Sendable {
  /// The values by column name. A missing value is null in `information_schema`, and false, zero or null elsewhere.
  /// In `information_schema`, a column `X_catalog` has the database's name wherever `X_schema` has a value.
  typealias Row = [String: Datum]
  typealias RowSource = @Sendable (SystemView) throws -> [Row]

  let oid: OID
  let schema: OID
  let name: String
  let columns: [Field]
  private let makeRows: RowSource
  /// Returns the rows that describe the system tables, which are the same in every database and for every user.
  private let makeBuiltInRows: RowSource?
  /// Those rows as one vector for each column, once they have been read.
  private let builtInVectors = Mutex<[[Datum]]?>(nil)

  static let all: [SystemTable] = [
    relationTables, typeTables, indexingTables, clusterTables, accessTables, emptyTables, views, informationSchema,
    monitoringTables, timeZoneTables, routineTables,
  ].flatMap { $0 }
  // These are never iterated.
  private static let byName = Dictionary(uniqueKeysWithValues: all.map { ($0.name, $0) })
  private static let byOID = Dictionary(uniqueKeysWithValues: all.map { ($0.oid, $0) })

  /// The owner of the built-in objects.
  static let owner = SystemView.roleOID(Role.administratorName)

  /// Names are unique across both schemas.
  static func named(_ name: String) -> SystemTable? { byName[name] }
  static func withOID(_ oid: OID) -> SystemTable? { byOID[oid] }

  /// Defines a table with the schema and the columns that it has in PostgreSQL. The OID defaults to the generated one.
  init(_ name: String, oid: OID? = nil, builtInRows: RowSource? = nil, rows: @escaping RowSource) {
    guard let table = PostgresTables.table(named: name) else { preconditionFailure("PostgreSQL has the table \(name)") }
    self.oid = oid ?? table.oid
    self.name = name
    schema = table.schema.oid
    columns = table.columns.map(PostgresTables.field)
    makeRows = rows
    makeBuiltInRows = builtInRows
  }

  /// Defines a table of `pg_catalog` with columns of its own, as `name:type` pairs. The type defaults to `oid`.
  init(_ oid: OID, _ name: String, _ columns: String, rows: @escaping RowSource) {
    self.oid = oid
    self.name = name
    schema = SchemaDescriptor.system.oid
    self.columns = columns.split(whereSeparator: \.isWhitespace).map(PostgresTables.field)
    makeRows = rows
    makeBuiltInRows = nil
  }

  /// Whether PostgreSQL implements it as a view.
  var isView: Bool { oid >= 10_000 }
  /// Whether it shows password verifiers, which only superusers may read.
  var isRestricted: Bool { name == "pg_authid" || name == "pg_shadow" }

  /// Returns one vector for each of the columns at these positions. Throws 42501 for a restricted table.
  func read(_ positions: [Int], _ session: SessionState) throws -> (vectors: [[Datum]], count: Int) {
    if isRestricted { try session.access.require("permission denied for table \(name)") { $0.isSuperuser } }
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
    guard schema == SchemaDescriptor.system.oid else { return .null }
    if type == .bool { return .bool(false) }
    return type.isFloat ? .float(0) : type.isInteger || type.isOID ? .int(0) : .null
  }

  /// Whether this is a column `X_catalog` of `information_schema`, which directly precedes its `X_schema`.
  private func namesDatabase(_ position: Int) -> Bool {
    schema == SchemaDescriptor.information.oid && position + 1 < columns.count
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

extension ViewDescriptor.Reference {
  /// Returns the reference with the current ids of a system table's columns. Those ids are positions, which differ
  /// between releases, so the columns are identified by their names.
  func renumbered(for relation: Relation) -> Self {
    guard case .system(let table) = relation else { return self }
    var reference = self
    reference.columns = columns?.map { column in
      Column(id: table.columns.firstIndex { $0.name == column.name }.map { UInt16($0 + 1) } ?? 0, name: column.name)
    }
    return reference
  }
}
