import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Reads the rows that a table had at a past snapshot, with today's columns. It implements `fs_as_of` (Docs/Decisions/0311).
///
///     today's privileges ─► the catalog at the snapshot ─► a `Part` for the table and each one below it ─► all rows, into a spool
///
/// It runs none of the table's code. The rows are read before the first is returned, because the rest of the statement needs the slot
/// of their transaction.
package struct PastRows {
  /// One stored table, and how to decode it.
  private struct Part {
    let layout: TableLayout
    /// The position in `layout.table` of each of the result's columns.
    let positions: [Int]
    /// Set for named storage that the table no longer has. Its shards may be closed, so that only `HistoryScanner` reaches them.
    var former: Table?
  }

  private let access: SessionAccess
  private let node: NodeClient
  private let statement: StatementContext
  /// Today's definition.
  private let table: TableDescriptor
  private let catalog: CatalogSnapshot
  private let fields: [Field]
  private var database: DatabaseDescriptor { statement.database }

  /// `type` is the row type of a table. Throws 42809 otherwise.
  package init(of type: SQLType, _ access: SessionAccess, _ node: NodeClient, _ statement: StatementContext) throws {
    self.access = access
    self.node = node
    self.statement = statement
    catalog = try statement.names().catalog
    guard let fields = type.fields, !type.isDomain, let oid = type.dependency, let table = catalog.table(oid),
      !oid.isTemporary
    else {
      throw SQLError(
        .wrongObjectType, "\(type.displayName) is not the row type of a permanent table",
        hint: "Name the table as in fs_as_of(NULL::orders, '-1 minute').")
    }
    guard fields.elementsEqual(table.columns, by: { $0.name === $1.name && $0.type.oid == $1.type.oid }) else {
      throw SQLError.concurrentSchemaChange
    }
    self.fields = fields
    self.table = table
  }

  /// Returns a function that returns each row as a record, and then nil.
  ///
  /// Throws the errors of `PastResolver`, 42501, 55000 if the table did not exist or a change cannot be mapped, and 72000.
  package func read(at point: PastTime) throws -> () throws -> Datum? {
    node.leaveLane()
    try authorize()
    let snapshot = try PastResolver(access, node, statement).snapshot(at: point)
    let parts = try parts(at: snapshot)
    let rows = RowSpool(width: max(fields.count, 1), statement)
    try node.reading(at: snapshot) { storage in
      for part in parts where part.former == nil {
        try storage.scan(part.layout.wholeRange, .never) { try append($0, of: part, to: rows, fetch: storage.get) }
      }
    }
    for part in parts { try scanFormerStorage(of: part, at: snapshot, into: rows) }
    var positions = 0..<rows.count
    return { [fields] in
      guard let position = positions.popFirst() else { return nil }
      return .record(try Record(fields, fields.isEmpty ? [] : rows.row(at: position)))
    }
  }

  // MARK: - Rights

  private func authorize() throws {
    let table = catalog.stored.logicalTable(of: self.table)
    let columns = UsedColumns()
    columns.selected = Set(table.columns.map(\.id))
    var whole = Requirement(object: access.securable(.table(table)), privileges: .select, columns: columns)
    whole.unfilteredTable = table
    let usage = statement.cachedNames.usage(ofSchemaOf: .table(table), in: database)
    try access.authorize(usage + [whole])
  }

  // MARK: - Mapping the past to today's columns

  private func parts(at snapshot: Timestamp) throws -> [Part] {
    let past = try pastCatalog(at: snapshot)
    guard let old = past.table(table.oid) else {
      throw SQLError(.objectNotInPrerequisiteState, "table \"\(table.name)\" did not exist at that time")
    }
    let user = access.principal(in: try access.policy())
    try PastAccess.checkUnrestricted(past.logicalTable(of: old), for: user, in: database)
    try checkDomains(of: old, in: past)
    let retention = try node.readRetention()
    let members = Dictionary(([table] + catalog.stored.tables(below: table)).map { ($0.oid, $0) }) { first, _ in first }
    return try ([old] + past.tables(below: old)).filter { !$0.isPartitioned }.map { member in
      let today = members[member.oid]
      // A generated partition has passed its rows on to the table's new storage.
      guard today != nil || member.isGeneratedPartition || user.isSuperuser else {
        throw SQLError(
          .insufficientPrivilege, "must be superuser to read the past of table \(table.name)",
          detail: "It has lost a partition or a child since that time.")
      }
      if member.hasNamedStorage, today?.storage !== member.storage {
        guard let former = retention.table(named: member.storage, at: snapshot),
          former.layoutHash == member.typedStorage?.layoutHash
        else { throw SQLError.pastStorageIsGone(of: member) }
        var mapped = try part(of: member, below: old, in: former)
        mapped.former = former
        return mapped
      }
      guard let stored = member.storedTable(of: nil, in: node.directory), retention.existed(stored.id, at: snapshot)
      else { throw SQLError.pastStorageIsGone(of: member) }
      // Today's definition describes every row that its storage has ever had.
      guard let today, today.storage === member.storage else { return try part(of: member, below: old, in: stored) }
      let layout = TableLayout(today, index: today.primaryKey, in: stored)
      return Part(layout: layout, positions: try today.positions(ofColumnsOf: table))
    }
  }

  /// A value that has a domain's type is not checked again when it is stored. Checking it here would run the code of the domain's owner
  /// for a mere read. So this throws 55000 if a column is under a constraint today that the past rows did not have to satisfy.
  private func checkDomains(of old: TableDescriptor, in past: StoredCatalog) throws {
    for column in table.columns where column.type.hasDomains {
      let oldTypes: [SQLType] = old.columns.filter { $0.id == column.id }.map { $0.type }
      let oldDomains: [OID] = oldTypes.definitions.map { $0.oid }
      for type in [column.type].definitions {
        guard let domain = catalog.typeDescriptor(type.oid), domain.kind == .domain else { continue }
        let earlier = oldDomains.contains(domain.oid) ? past.typeDescriptor(domain.oid) : nil
        guard let constraint = Self.constraint(of: domain, addedSince: earlier) else { continue }
        throw SQLError(
          .objectNotInPrerequisiteState, "the past rows of table \"\(table.name)\" may violate domain \(domain.name)",
          detail: "At that time, \(constraint) did not hold for column \"\(column.name)\".",
          hint: "SET \(PastSetting.name) shows the table with the domains of that time.")
      }
    }
  }

  /// Describes a validated constraint that an earlier version of the domain lacks. Without one, all constraints count.
  private static func constraint(of domain: TypeDescriptor, addedSince earlier: TypeDescriptor?) -> String? {
    if domain.columns[0].isNotNull, earlier?.columns[0].isNotNull != true { return "its NOT NULL constraint" }
    let known: [CheckDescriptor] = (earlier?.checks ?? []).filter { $0.isValidated }
    for check in domain.checks where check.isValidated {
      let version = check.expression.patternVersion
      guard known.contains(where: { $0.oid == check.oid && $0.expression.patternVersion == version }) else {
        return "its constraint \"\(check.name)\""
      }
    }
    return nil
  }

  private func pastCatalog(at snapshot: Timestamp) throws -> StoredCatalog {
    guard let location = try node.catalogLocation(of: database) else { return .empty }
    let known = node.catalog(of: database)
    return try node.reading(at: snapshot) {
      try CatalogReader(location.table, in: $0, node).load(database, from: known)
    }
  }

  /// Maps storage that is no longer a part of the table. `root` is the table at the snapshot.
  private func part(of member: TableDescriptor, below root: TableDescriptor, in stored: Table) throws -> Part {
    let inMember = try member.positions(ofColumnsOf: root)
    var readable = member
    var positions: [Int] = []
    for column in table.columns {
      guard let inRoot = root.columns.firstIndex(where: { $0.id == column.id }) else {
        throw unmappable(column, "added")
      }
      let old = root.columns[inRoot]
      guard old.type.oid == column.type.oid, old.modifier == column.modifier || column.modifier < 0 else {
        throw unmappable(column, "given another type")
      }
      // Today's version of a type hides the attributes that it has lost.
      readable.columns[inMember[inRoot]].type = column.type
      positions.append(inMember[inRoot])
    }
    return Part(layout: TableLayout(readable, index: readable.primaryKey, in: stored), positions: positions)
  }

  private func unmappable(_ column: ColumnDescriptor, _ change: String) -> SQLError {
    SQLError(
      .objectNotInPrerequisiteState, "cannot map the past rows of table \"\(table.name)\" to its present columns",
      detail: "Since that time, column \"\(column.name)\" has been \(change), and the rows have been replaced.",
      hint: "SET \(PastSetting.name) shows the table with the columns of that time.")
  }

  // MARK: - Reading

  private func scanFormerStorage(of part: Part, at snapshot: Timestamp, into rows: RowSpool) throws {
    guard let former = part.former else { return }
    let prefix = StateKey.rowPrefix(former.id)
    var next: [UInt8]? = []
    while let start = next {
      let page = try HistoryScanner(node).page(of: former, from: start, at: snapshot)
      let stored = page.rows.map { KeyedRow(key: prefix + $0.key, row: $0.row) }
      try append(stored, of: part, to: rows) { _ in preconditionFailure("typed storage has no large values") }
      next = page.next
    }
  }

  private func append(_ page: [KeyedRow], of part: Part, to rows: RowSpool, fetch: LargeValueReader.Fetch) throws {
    node.leaveLane()
    let ascending = part.positions.sorted()
    let decoder = TupleDecoder(part.layout.table, positions: ascending)
    let order: [Int] = part.positions.map { position in ascending.partition { $0 >= position } }
    let readAhead = ChunkReadAhead()
    for stored in page { readAhead.expect(valuesOf: stored.row, for: decoder, in: part.layout) }
    let reader = LargeValueReader(readAhead: readAhead)
    for stored in page {
      defer { reader.release() }
      let values = try reader.decode(stored, with: decoder, in: part.layout, statement, fetch: fetch)
      try rows.append(order.isEmpty ? [.null] : order.map { values[$0] })
    }
    statement.memory.releaseTransient()
  }
}
