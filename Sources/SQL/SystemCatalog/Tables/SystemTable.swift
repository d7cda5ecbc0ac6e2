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
  package typealias Row = SystemRow
  typealias MakeRows = @Sendable (SystemView) throws -> [Row]
  /// The key columns by name. A table that has any must compute its rows from `SystemView.sources`.
  typealias Keys = KeyValuePairs<String, SystemKey>

  let descriptor: SystemTableDescriptor
  /// For each column, its meaning if it is a key.
  private let keys: [SystemKey?]
  /// Never iterated.
  private let positionsByName: [String: Int]
  private let makeRows: MakeRows
  /// Returns the rows that describe built-in objects, which are the same in every database and for every user.
  private let makeBuiltInRows: MakeRows?
  /// Those rows, once they have been read.
  private let builtInRows = SessionMutex<BuiltInRows?>(nil)

  /// The tables of version 15. `SystemTableVersions` derives the others from them.
  static let all: [SystemTable] =
    [
      relationTables, typeTables, indexingTables, addOnTables, clusterTables, accessTables, emptyTables, views,
      informationSchema,
      usageTables, sharedTables, monitoringTables, timeZoneTables, cursorTables, triggerTables, PolicyListing.tables,
      routineTables,
      RoutineListing.tables, SlotFunctions.tables, PartitionListing.tables, SubscriptionListing.tables,
      PublicationListing.tables, ShardingListing.tables, StatisticsListing.tables, RewriteListing.tables,
      SizeListing.tables, DistributionListing.tables,
    ].flatMap { $0 } + MonitoringViews.tables

  /// The tables that `SystemRowCache` may hold. `pg_description` also has the comments on subscriptions, which are stored elsewhere.
  /// Never iterated.
  private static let cacheable = Set(
    (relationTables + typeTables + informationSchema).map(\.descriptor).filter { $0.name != "pg_description" }.map(
      \.oid))
  /// The rows for fewer values of a key are computed about as fast as they would be found.
  private static let cachedValuesMin = 32
  /// Enough to make the statement report all the work that it has counted.
  private static let loadingWork = 256

  /// The owner of the built-in objects.
  static let owner = SystemView.roleOID(Role.administratorName)

  /// Defines a table with the schema and the columns that it has in PostgreSQL. The OID defaults to the generated one.
  convenience init(
    _ name: String, oid: OID? = nil, keys: Keys = [:], builtInRows: MakeRows? = nil,
    rows: @escaping MakeRows
  ) {
    guard let table = PostgresTables.table(named: name) else { preconditionFailure("PostgreSQL has the table \(name)") }
    self.init(
      oid ?? table.oid, name, in: table.schema.oid, table.columns.map(PostgresTables.field), keys: Array(keys),
      builtInRows: builtInRows, rows: rows)
  }

  /// Defines a table of `pg_catalog` with columns of its own, as `name:type` pairs. The type defaults to `oid`.
  convenience init(
    _ oid: OID, _ name: String, _ columns: String, keys: Keys = [:], builtInRows: MakeRows? = nil,
    rows: @escaping MakeRows
  ) {
    let columns = columns.split(whereSeparator: \.isWhitespace)
    self.init(
      oid, name, in: SchemaDescriptor.system.oid, columns.map(PostgresTables.field), keys: Array(keys),
      builtInRows: builtInRows, rows: rows)
  }

  /// Returns the table of a later version. `newColumns` is nil if they are the same. `adapt` completes each row.
  func inVersion(_ version: PostgresVersion, newColumns: [Substring]?, adapt: (@Sendable (inout Row) -> Void)?)
    -> SystemTable
  {
    func adapted(_ make: @escaping MakeRows) -> MakeRows {
      guard let adapt else { return make }
      return { view in
        var rows = try make(view)
        for position in rows.indices { adapt(&rows[position]) }
        return rows
      }
    }
    let named: [(key: String, value: SystemKey)] = zip(columns, keys).compactMap { column, key in
      key.map { (column.name, $0) }
    }
    return SystemTable(
      descriptor.oid, descriptor.name, in: descriptor.schema, newColumns?.map(PostgresTables.field) ?? columns,
      keys: named, version: version, builtInRows: makeBuiltInRows.map(adapted),
      rows: adapted(makeRows))
  }

  private init(
    _ oid: OID, _ name: String, in schema: OID, _ fields: [Field], keys named: [(key: String, value: SystemKey)],
    version: PostgresVersion = .v15, builtInRows: MakeRows?, rows: @escaping MakeRows
  ) {
    keys = fields.map { field in named.first { $0.key == field.name }?.value }
    let described = keys.enumerated().compactMap { position, key in
      key.map { SystemTableDescriptor.Key(position: position, reach: $0.reach) }
    }
    precondition(described.count == named.count, "each key of \(name) is one of its columns")
    descriptor = SystemTableDescriptor(
      oid: oid, schema: schema, name: name, columns: fields, keys: described, version: version)
    positionsByName = Dictionary(uniqueKeysWithValues: fields.enumerated().map { ($0.element.name, $0.offset) })
    makeRows = rows
    makeBuiltInRows = builtInRows
  }

  /// Returns the rows with these columns, for a function that has the same result as the table.
  func values(of fields: [Field], _ session: SessionState) throws -> [[Datum]] {
    let (vectors, count) = try read(fields.compactMap { positionsByName[$0.name] }, keys: nil, session)
    precondition(vectors.count == fields.count, "the function's fields are columns of \(descriptor.name)")
    return (0..<count).map { row in vectors.map { $0[row] } }
  }

  private var columns: [Field] { descriptor.columns }

  /// Implements `BuiltInCatalog.read`.
  func read(_ positions: [Int], keys: [SystemTableDescriptor.KeyValues]?, _ session: SessionState) throws -> (
    vectors: [[Datum]], count: Int
  ) {
    if descriptor.isRestricted {
      try session.access.require("permission denied for table \(descriptor.name)") { $0.isSuperuser }
    }
    let view = SystemView(session: session, names: try session.names())
    let isLarge = keys?.contains { $0.values.count >= Self.cachedValuesMin || self.keys[$0.position]?.reach == .many }
    guard isLarge ?? true, Self.cacheable.contains(descriptor.oid) else {
      return try compute(positions, keys: keys, view)
    }
    return try view.node.engine.systemRows.rows(
      of: descriptor, positions: positions, keys: keys, in: view.transaction
    ) {
      try compute(positions, keys: keys, SystemView(session: session, names: session.cachedNames))
    }
  }

  private func compute(_ positions: [Int], keys: [SystemTableDescriptor.KeyValues]?, _ whole: SystemView) throws
    -> SystemRowCache.Rows
  {
    var view = whole
    view.version = descriptor.version
    view.sources = RowSources(view.catalog, version: view.version)
    let builtIn = try loadBuiltInRows(view)
    view.wantedColumns = positions.map { columns[$0].name }
    let wanted = keys?.map { $0.withoutDuplicates }
    if let wanted { view.sources = try sources(of: wanted, view) }
    let builtInMatches = wanted.map(builtIn.rows)
    let rows = try makeRows(view)
    let stored = positions.map { namesDatabase($0) ? $0 + 1 : $0 }
    let computed = vectors(stored, of: rows)
    let database = Datum.text(view.names.database)
    let vectors = positions.indices.map { index -> [Datum] in
      let known = builtIn.vector(stored[index], rows: builtInMatches)
      let values = known.isEmpty ? computed[index] : known + computed[index]
      return stored[index] == positions[index] ? values : values.map { $0.isNull ? .null : database }
    }
    return (vectors, (builtInMatches?.count ?? builtIn.count) + rows.count)
  }

  /// Returns the objects whose rows can have any of the values.
  private func sources(of wanted: [SystemTableDescriptor.KeyValues], _ view: SystemView) throws -> RowSources {
    var oids: Set<OID> = []
    for column in wanted {
      guard let key = keys[column.position] else { preconditionFailure("only a key column is looked up") }
      for value in column.values {
        try view.node.checkInterrupt()
        guard let found = key.sources(of: value, in: view.catalog) else { return view.sources }
        oids.formUnion(found)
      }
    }
    return RowSources(view.catalog, version: view.version, only: oids)
  }

  /// Only the first call in a process makes the rows, for which it may read the policy and count work. The other calls have the same
  /// effects on their sessions, because a simulation would otherwise depend on the seeds that have run before it.
  private func loadBuiltInRows(_ view: SystemView) throws -> BuiltInRows {
    if makeBuiltInRows != nil { _ = try view.policy }
    defer { view.node.charge(work: Self.loadingWork) }
    if let known = builtInRows.withLock({ $0 }) { return known }
    let rows = try makeBuiltInRows?(view) ?? []
    let loaded = BuiltInRows(vectors: vectors(Array(columns.indices), of: rows), keys: descriptor.keys)
    builtInRows.withLock { $0 = loaded }
    return loaded
  }

  /// Returns the values of the columns at `positions`, which may repeat.
  private func vectors(_ positions: [Int], of rows: [Row]) -> [[Datum]] {
    let missingValues = positions.map { missingValue(of: columns[$0].type) }
    let vectors = Row.transpose(rows, missingValues: missingValues) { name in
      positionsByName[name].flatMap { positions.firstIndex(of: $0) }
    }
    return positions.compactMap { positions.firstIndex(of: $0) }.map { vectors[$0] }
  }

  private func missingValue(of type: SQLType) -> Datum {
    guard descriptor.schema == SchemaDescriptor.system.oid else { return .null }
    if type == .bool { return .bool(false) }
    if type == .xid { return .integer(TransactionTypes.frozenID) }
    return type.isFloat ? .float(0) : type.isInteger || type.isOID ? .int(0) : .null
  }

  /// Whether this is a column `X_catalog` of `information_schema`, which directly precedes its `X_schema`.
  private func namesDatabase(_ position: Int) -> Bool {
    descriptor.schema == SchemaDescriptor.information.oid && position + 1 < columns.count
      && columns[position].name.hasSuffix("_catalog") && columns[position + 1].name.hasSuffix("_schema")
  }
}

extension SystemTableDescriptor.KeyValues {
  fileprivate var withoutDuplicates: Self {
    var seen = Set<Datum>()
    return Self(position: position, values: values.filter { seen.insert($0).inserted })
  }
}

/// The OIDs of the system tables to which other system tables refer.
enum SystemOID {
  static let type: OID = 1247
  static let routine: OID = 1255
  static let relation: OID = 1259
  static let role: OID = 1260
  static let database: OID = 1262
  static let accessMethod: OID = 2601
  static let defaultValue: OID = 2604
  static let constraint: OID = 2606
  static let namespace: OID = 2615
  static let rule: OID = 2618
  static let operatorClass: OID = 2616
  static let operatorFamily: OID = 2753
  static let template: OID = 3764
  static let trigger: OID = 2620
  static let policy: OID = 3256
  static let publication: OID = 6104
  static let publishedTable: OID = 6106
  static let publishedSchema: OID = 6237
  static let defaultPrivileges: OID = 826
}
