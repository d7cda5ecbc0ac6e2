import FSEncoding
import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

/// The columns of a scan that no name refers to. The system columns are functions of them.
package struct HiddenColumns {
  /// The stored key and the stored row, as `bytea`.
  package let key: ColumnID
  package let row: ColumnID
  /// A `RowVersion`.
  package let version: ColumnID

  package var all: [ColumnID] { [key, row, version] }
}

/// The functions behind the system columns. They depend on the session, and no statement can name them.
package final class SystemColumnFunctions: Sendable {
  /// Takes `HiddenColumns.key` and `HiddenColumns.row`.
  package let ctid: Function
  /// Both take `HiddenColumns.version`.
  let xmin: Function
  let xmax: Function
  /// Returns the key of a `ctid`, or null. The second takes an array, and returns the keys of those elements that have one.
  package let storedKey: Function
  package let storedKeys: Function
  /// The operators that order `tid`s. They throw 0A000 if one operand is a `ctid` of the transaction, and the other is neither that
  /// nor the bound of a page. Never iterated.
  let orders: [Comparison: Function]

  package init(
    ctid: Function, xmin: Function, xmax: Function, storedKey: Function, storedKeys: Function,
    orders: [Comparison: Function]
  ) {
    self.ctid = ctid
    self.xmin = xmin
    self.xmax = xmax
    self.storedKey = storedKey
    self.storedKeys = storedKeys
    self.orders = orders
  }

  func isColumn(_ function: Function) -> Bool { function === ctid || function === xmin || function === xmax }
}

/// The names that no column of a table can have.
package enum SystemColumnNames {
  package static let all = ["tableoid", "ctid", "xmin", "xmax", "cmin", "cmax"]

  /// Precedes the error for a missing field of a row. In PostgreSQL, a row from a table keeps its system columns. Throws 0A000.
  package static func reject(asField name: String) throws {
    guard all.contains(name) else { return }
    throw SQLError.unsupported(
      "the system column \(name) as a field of a row", hint: "Select the column from its table instead.")
  }
}

/// Binds the system columns `tableoid`, `ctid`, `xmin` and `xmax` (Docs/Decisions/0229).
struct SystemColumnBinder {
  private let binder: Binder

  init(_ binder: Binder) { self.binder = binder }

  /// Resolves one of `SystemColumnNames`. Throws 42702, 42703, or 0A000 in a stored expression, which has no item in FROM.
  func bind(_ name: String, of qualifiers: [String], at location: Int, in scope: Scope) throws -> Expression {
    guard scope.level.clause.allowsSubqueries else {
      throw SQLError.unsupported("the system column \(name) in this place")
    }
    guard scope.level.clause != .mergeCondition || name == "tableoid" else {
      throw SQLError(.invalidColumnReference, "cannot use system column \"\(name)\" in MERGE WHEN condition")
    }
    let levels: [[Scope.Range]] =
      try qualifiers.isEmpty ? scope.chain.map { $0.ranges } : [[scope.requireRange(named: qualifiers, at: location)]]
    for ranges in levels {
      let columns = try ranges.compactMap { try value(of: name, in: $0) }.map { Output(name: name, value: $0) }
      if let found = try Scope.find(name, in: columns, at: location) { return found }
    }
    guard qualifiers.isEmpty || levels[0][0].presenceTest == nil else {
      throw SQLError.unsupported("the system column \(name) of this row in RETURNING")
    }
    let written = qualifiers.last.map { "\($0).\(name)" } ?? "\"\(name)\""
    throw SQLError(.undefinedColumn, "column \(written) does not exist")
  }

  /// Returns nil if the item has no system columns.
  private func value(of name: String, in range: Scope.Range) throws -> Expression? {
    if name == "tableoid" { return tableOID(of: range) }
    if let printed = range.printedSystemColumns.first(where: { $0.name === name }) { return printed.value }
    guard let scan = range.scan else { return try value(of: name, inCatalog: range) }
    // A view with INSTEAD OF triggers also has a scan.
    guard scan.partitions != nil || !scan.table.storage.isEmpty else { return nil }
    let functions = binder.context.systemColumns
    let value: Expression
    switch name {
    case "ctid":
      binder.rename(scan.keyColumn, to: name, of: scan.alias)
      value = Expression(.call(functions.ctid), [scan.keyColumn, scan.rowColumn].map(binder.reference), type: .tid)
    case "xmin", "xmax":
      binder.rename(scan.versionColumn, to: name, of: scan.alias)
      let function = name == "xmin" ? functions.xmin : functions.xmax
      value = Expression(.call(function), [binder.reference(scan.versionColumn)], type: .xid)
    default: throw SQLError.unsupported("the system column \(name)")
    }
    binder.usesSystemColumns = true
    return needingWholeTable(value, of: range)
  }

  private func tableOID(of range: Scope.Range) -> Expression? {
    if let column = range.tableOID { return binder.reference(column) }
    // A row's partition reveals the value of its partition key.
    if let tree = range.scan?.partitions { return needingWholeTable(binder.reference(tree.tableOID), of: range) }
    guard let table = range.scan?.table, !table.storage.isEmpty else { return nil }
    return needingWholeTable(ifPresent(Expression(.integer(table.oid), type: .oid), in: range), of: range)
  }

  /// Makes a statement that reads the value need SELECT on the whole table.
  private func needingWholeTable(_ value: Expression, of range: Scope.Range) -> Expression {
    var tagged = value
    tagged.access = range.columns.lazy.compactMap { $0.value.access }.first?.forSystemColumn
    return tagged
  }

  /// Makes a value null where an outer join has found no row.
  private func ifPresent(_ value: Expression, in range: Scope.Range) -> Expression {
    guard let presence = range.presence else { return value }
    return Expression(
      .conditional, [binder.reference(presence), value, Expression(.null, type: value.type)], type: value.type)
  }

  // MARK: - System catalogs

  /// The rows of a system catalog are computed, and so have no version. Their `xmin` is a hash of their values.
  private static let catalogVersion = Function(
    "catalog_xmin", [.any], .xid, [.acceptsNull, .variadic],
    .scalar { call in TransactionTypes.id(fromHash: call.values.reduce(0) { hash($1, seed: $0) }) })

  private static func hash(_ value: Datum, seed: UInt64) -> UInt64 {
    switch value {
    case .bytes(let bytes): bytes.withUnsafeBytes { stableHash($0, seed: seed) }
    case .int(let integer): withUnsafeBytes(of: integer) { stableHash($0, seed: seed) }
    case .bool(let isTrue): hash(.int(isTrue ? 1 : 0), seed: seed)
    case .float(let number): hash(.int(Int64(bitPattern: number.bitPattern)), seed: seed)
    case .array(let array): array.elements.reduce(~seed) { hash($1, seed: $0) }
    default: hash(.bytes([]), seed: ~seed)
    }
  }

  private func value(of name: String, inCatalog range: Scope.Range) throws -> Expression? {
    guard range.tableOID != nil, let oid = range.relation else { return nil }
    switch binder.names.catalog.relation(oid) {
    case .system(let table)? where !table.isView:
      if name == "xmax" { return ifPresent(Expression(.int(0), type: .xid), in: range) }
      guard name == "xmin" else { throw SQLError.unsupported("the system column \(name) of a system catalog") }
      let values = (range.rowFields ?? range.columns).map { $0.value }
      return ifPresent(Expression(.call(Self.catalogVersion), values, type: .xid), in: range)
    case .sequence?: throw SQLError.unsupported("the system column \(name) of a sequence")
    default: return nil
    }
  }

  // MARK: - Comparisons

  /// Takes a row's key, which is null where an outer join has found no row.
  private static let pagePosition = Function(
    "page_position", [.bytea], .tid, .stable, .scalar { _ in TupleIDs.inFirstPage }, countsOwnWork: true)

  /// Returns the call that replaces a comparison of two `tid`s, or of an `xid` with an integer. Returns nil for any other call.
  func adapt(_ function: Function, _ operands: [Expression]) throws -> Expression? {
    guard let comparison = function.comparison else { return nil }
    // ORDER BY … USING only looks for the operator, with the same operand on both sides.
    if function.parameters[0] == .tid, binder.usesSystemColumns, !binder.isBindingStored, operands[0] != operands[1],
      let checked = binder.context.systemColumns.orders[comparison]
    {
      // A client that reads a large table by ranges of pages must not pay for a handle for each row.
      if operands[0].function === binder.context.systemColumns.ctid, let bound = operands[1].constant, !bound.isNull,
        TupleIDs.isPageBound(bound)
      {
        let position = Expression(.call(Self.pagePosition), [operands[0].arguments[0]], type: .tid)
        return Expression(.call(function), [position, operands[1]], type: .bool)
      }
      return Expression(.call(checked), operands, type: .bool)
    }
    // A negative integer stands for the ID with the same bits.
    guard function.parameters[0] == .xid, function.parameters[1] == .int4, binder.usesSystemColumns,
      operands[1].constant == nil || operands[1].constant.map({ !$0.isNull && $0.int < 0 }) == true
    else { return nil }
    let bits = try binder.call("&", [operands[1], Expression(.integer(UInt32.max), type: .int8)])
    return try binder.call(function.name, [operands[0], bits])
  }

  // MARK: - Modifications

  /// Throws 0A000 if the expressions that see a new row before it is written use its system columns.
  static func checkAreUnused(_ hidden: HiddenColumns, byNewRowsOf change: Modification) throws {
    let conflict = (change.onConflict?.values ?? []) + [change.onConflict?.condition].compactMap { $0 }
    let checks = change.viewChecks.map { $0.condition } + change.policyChecks.map { $0.condition }
    guard (conflict + checks).contains(where: { !$0.freeColumns.isDisjoint(with: hidden.all) }) else { return }
    throw SQLError.unsupported("ctid, xmin or xmax in ON CONFLICT DO UPDATE or in the check option of a view")
  }
}

extension Relation {
  /// Whether this is a table or a system catalog, and not a view.
  package var hasSystemColumns: Bool {
    switch self {
    case .table: true
    case .system(let table): !table.isView
    case .index, .view, .sequence: false
    }
  }
}
