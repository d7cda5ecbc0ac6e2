/// A table of `pg_catalog` or `information_schema`. Its rows are computed from the catalog when it is read.
final class SystemTable: Sendable {
  /// The values by column name. A missing value is false, zero or null.
  typealias Row = [String: Datum]

  let oid: OID
  let schema: OID
  let name: String
  let columns: [Field]
  private let makeRows: @Sendable (SystemView) throws -> [Row]

  static let all = relationTables + typeTables + clusterTables + emptyTables + views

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

/// A session's view of the catalog, with the definitions of objects as text.
struct SystemView {
  let session: SessionState
  let names: NameResolver

  var catalog: Catalog { names.catalog }

  /// There are no stored roles yet, so each user's OID is derived from the name.
  static func roleOID(_ name: String) -> Datum {
    .integer(
      name == DatabaseDescriptor.standard.owner
        ? 10 : 0x6000_0000 + name.utf8.reduce(OID(0)) { ($0 &* 31 &+ OID($1)) & 0xFFF_FFFF })
  }

  var roles: [String] {
    let owners = catalog.tables.map(\.owner) + catalog.sequences.map(\.owner) + catalog.stored.databases.map(\.owner)
    return Set(owners + [session.user]).sorted()
  }

  func schemaName(_ oid: OID) -> Datum { catalog.schema(oid).map { .text($0.name) } ?? .null }

  /// Returns a stored expression as this session would write it.
  func display(_ text: String, in table: TableDescriptor, isPretty: Bool = false) throws -> String {
    let binder = Binder(session, names: names)
    let scope = binder.scope(for: table).scope
    let expression = try binder.bind(Parser.expression(text: text), in: scope, clause: .check)
    return try Deparser(binder, isPretty: isPretty).text(expression)
  }

  func columnList(_ index: IndexDescriptor, of table: TableDescriptor) -> [String] {
    index.columns.map { column in
      let nulls = column.nullsFirst == column.isDescending ? "" : column.nullsFirst ? " NULLS FIRST" : " NULLS LAST"
      return Quoting.identifier(table.columns[table.position(ofColumn: column.id)].name)
        + (column.isDescending ? " DESC" : "") + nulls
    }
  }

  func definition(_ index: IndexDescriptor, of table: TableDescriptor, isPretty: Bool = false) -> String {
    "CREATE \(index.isUnique ? "UNIQUE " : "")INDEX \(Quoting.identifier(index.name)) ON \(names.displayName(.table(table), isQualified: !isPretty)) "
      + "USING btree (\(columnList(index, of: table).joined(separator: ", ")))\(index.nullsAreDistinct ? "" : " NULLS NOT DISTINCT")"
  }

  func constraintDefinition(_ oid: OID, isPretty: Bool) throws -> String? {
    for table in catalog.tables {
      if let check = table.checks.first(where: { $0.oid == oid }) {
        return "CHECK (\(try display(check.expression, in: table, isPretty: isPretty)))"
      }
      guard let index = table.allIndexes.first(where: { $0.constraint == oid }) else { continue }
      let kind = index.storage == nil ? "PRIMARY KEY" : index.nullsAreDistinct ? "UNIQUE" : "UNIQUE NULLS NOT DISTINCT"
      return "\(kind) (\(columnList(index, of: table).joined(separator: ", ")))"
    }
    return nil
  }
}
