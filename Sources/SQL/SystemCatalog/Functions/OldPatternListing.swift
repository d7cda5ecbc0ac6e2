import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes
import FSSchema

/// `fs_old_patterns()`: the objects of the database that still use PCRE2, each with the statement that converts it
/// (Docs/Operating/Upgrading.md). The copy of a part in a partition is listed as its original, whose statement converts all copies.
struct OldPatternListing {
  private let context: StatementContext
  /// It has no search path, so that the statements qualify all names.
  private let names: NameResolver
  private var rows: [[Datum]] = []
  /// The statements in `rows`. Never iterated.
  private var statements: Set<Name> = []

  static func add(to table: inout FunctionTable) {
    let fields = [Field("kind", .text), Field("object", .text), Field("owner", .text), Field("statement", .text)]
    let body = Function.Body.rows(fields: fields) { call in
      var listing = try OldPatternListing(call.session.statement)
      try listing.addAll()
      var remaining = listing.rows.makeIterator()
      return { remaining.next() }
    }
    table.add("fs_old_patterns", [], .record, [.stable, .runsStatements], body: body)
  }

  private init(_ context: StatementContext) throws {
    self.context = context
    names = try context.names().searching(only: [])
  }

  private mutating func addAll() throws {
    for table in names.catalog.tables {
      context.charge(work: 16)
      try context.checkInterruptOccasionally()
      let levels = [table] + names.catalog.stored.ancestors(of: table)
      try addIndexes(of: levels)
      try addChecks(of: levels)
      try addGeneratedColumns(of: levels)
      guard try usesPCRE2(table.partitionKey?.expressions ?? [], in: table) else { continue }
      let name = qualified(table.name, in: table)
      add("partition key", name, of: table, "REINDEX TABLE \(name)")
    }
    for type in names.catalog.stored.types {
      guard let domain = names.catalog.typeDescriptor(type.oid)?.asTable else { continue }
      for check in domain.checks where try usesPCRE2([check.expression], in: domain) {
        let name = qualified(domain.name, in: domain)
        let constraint = Quoting.identifier(check.name)
        add(
          "domain constraint", "\(name).\(constraint)", of: domain,
          "ALTER DOMAIN \(name) VALIDATE CONSTRAINT \(constraint)")
      }
    }
  }

  // In the next three functions, `levels` has a table and then its ancestors.

  private mutating func addIndexes(of levels: [TableDescriptor]) throws {
    for own in levels[0].indexes where try usesPCRE2(own.expressions, in: levels[0]) {
      var index = own
      var table = levels[0]
      for parent in levels.dropFirst() {
        guard let original = parent.indexes.first(where: { $0.oid == index.inheritedFrom }) else { break }
        index = original
        table = parent
      }
      let name = qualified(index.name, in: table)
      add("index", name, of: table, "REINDEX INDEX \(index.conflicts == nil ? "CONCURRENTLY " : "")\(name)")
    }
  }

  private mutating func addChecks(of levels: [TableDescriptor]) throws {
    for check in levels[0].checks where try usesPCRE2([check.expression], in: levels[0]) {
      let table = levels.last { $0.inheritableCheck(check.name) != nil } ?? levels[0]
      let name = qualified(table.name, in: table)
      let constraint = Quoting.identifier(check.name)
      add(
        "check constraint", "\(name).\(constraint)", of: table, "ALTER TABLE \(name) VALIDATE CONSTRAINT \(constraint)")
    }
  }

  /// A child can have another expression than its parent. Each table therefore gets its own statement, unless they are generated partitions.
  private mutating func addGeneratedColumns(of levels: [TableDescriptor]) throws {
    let own = levels[0]
    for column in own.columns {
      guard let stored = column.generation, try usesPCRE2([stored], in: own) else { continue }
      let table = names.catalog.stored.logicalTable(of: own)
      let name = qualified(table.name, in: table)
      let target = names.catalog.stored.isDistributed(table) ? name : "ONLY \(name)"
      let columnName = Quoting.identifier(column.name)
      let text = try DefinitionPrinter(context, names: names).display(stored, in: own)
      add(
        "generated column", "\(name).\(columnName)", of: table,
        "ALTER TABLE \(target) ALTER COLUMN \(columnName) SET EXPRESSION AS (\(text))")
    }
  }

  private func usesPCRE2(_ expressions: [StoredExpression], in table: TableDescriptor) throws -> Bool {
    try expressions.contains { try Binder(context, names: names).usesPCRE2($0, in: table) }
  }

  private func qualified(_ name: String, in table: TableDescriptor) -> String {
    "\(Quoting.identifier(names.catalog.schema(table.schema)?.name ?? "")).\(Quoting.identifier(name))"
  }

  private mutating func add(_ kind: String, _ object: String, of table: TableDescriptor, _ statement: String) {
    guard statements.insert(Name(statement)).inserted else { return }
    rows.append([.text(kind), .text(object), .text(table.owner), .text(statement)])
  }
}
