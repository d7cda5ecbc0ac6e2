import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// CREATE DOMAIN and ALTER DOMAIN.
struct DomainEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  func create(_ name: Syntax.Name, value: Syntax.Column, checks: [Syntax.Constraint]) throws {
    let types = TypeEditor(editor)
    var domain = try types.makeDescriptor(name, .domain)
    try types.append(value, to: &domain)
    let underlying = domain.columns[0].type
    guard !underlying.isPseudoType else {
      throw SQLError(.datatypeMismatch, "\"\(underlying.displayName)\" is not a valid base type for a domain")
    }
    try types.check(domain.columns)
    domain.columns[0].isNotNull = value.isNotNull == true
    try ColumnEditor(editor).setDefault(value.defaultValue, of: &domain.columns[0])
    if value.defaultValue == nil, underlying.isDomain {
      domain.columns[0].defaultValue = editor.names.catalog.typeDescriptor(underlying.oid)?.columns[0].defaultValue
    }
    for check in checks { _ = try add(check, to: &domain) }
    try types.add(.type(domain), oid: domain.oid)
  }

  /// Creates a member of a built-in extension, whose name has been claimed. The conditions are SQL.
  func create(
    member name: String, of installed: AddOnDescriptor, over base: SQLType, checks: [(name: String, condition: String)]
  ) throws -> SQLType {
    var domain = TypeDescriptor(
      oid: try editor.allocateOID(count: Int(TypeDescriptor.oidCount)), schema: installed.schema, name: name,
      owner: Role.administratorName, kind: .domain, columns: [ColumnDescriptor(id: 1, name: "value", type: base)])
    domain.extensionOID = installed.oid
    for check in checks {
      _ = try add(Parser.expression(text: check.condition), named: check.name, isValidated: true, to: &domain)
    }
    try editor.save(.type(domain))
    try editor.refresh()
    guard let type = editor.names.catalog.type(domain.oid) else { throw SQLError.droppedConcurrently }
    return type
  }

  func alter(_ name: Syntax.Name, _ change: Syntax.DomainChange) throws {
    guard let oid = try TypeEditor(editor).lock(name, kind: .domain)?.oid else { return }
    let tables = try TypeUsers(of: oid, editor).excludeWriters()
    var domain = try TypeEditor(editor).lock(oid)
    switch change {
    case .setDefault(let value): try ColumnEditor(editor).setDefault(value, of: &domain.columns[0])
    case .setNotNull(let isNotNull):
      if isNotNull, !domain.columns[0].isNotNull { try validate(nil, of: domain, in: tables) }
      domain.columns[0].isNotNull = isNotNull
    case .addCheck(let constraint):
      let check = try add(constraint, to: &domain)
      if check.isValidated { try validate(check, of: domain, in: tables) }
    case .dropCheck(let name, let ifExists):
      guard let position = domain.checks.firstIndex(where: { $0.name === name }) else {
        return try editor.skip(Self.missing(name, in: domain), if: ifExists)
      }
      domain.checks.remove(at: position)
    case .validateCheck(let name):
      guard let position = domain.checks.firstIndex(where: { $0.name === name }) else {
        throw Self.missing(name, in: domain)
      }
      PatternConverter(editor).convert(&domain.checks[position].expression)
      try validate(domain.checks[position], of: domain, in: tables)
      domain.checks[position].isValidated = true
    }
    try editor.save(.type(domain))
  }

  private static func missing(_ name: String, in domain: TypeDescriptor) -> SQLError {
    SQLError(.undefinedObject, "constraint \"\(name)\" of domain \"\(domain.name)\" does not exist")
  }

  private func add(_ constraint: Syntax.Constraint, to domain: inout TypeDescriptor) throws -> CheckDescriptor {
    guard case .check(let syntax, isNoInherit: false) = constraint.kind else {
      throw SQLError(.invalidObjectDefinition, "check constraints for domains cannot be marked NO INHERIT")
    }
    return try add(syntax, named: constraint.name, isValidated: constraint.checksExistingRows, to: &domain)
  }

  private func add(
    _ syntax: Syntax.Expression, named given: String?, isValidated: Bool, to domain: inout TypeDescriptor
  )
    throws -> CheckDescriptor
  {
    var table = domain.asTable
    let catalog = editor.names.catalog
    let own = table.constraintNames
    let schema = domain.schema
    func isTaken(_ name: String) -> Bool {
      own.contains(exactly: name) || catalog.types(withConstraintNamed: name).contains { $0.schema == schema }
        || catalog.tables(withConstraintNamed: name).contains { $0.schema == schema }
    }
    let name = given ?? editor.chooseName(domain.name, [], "check", isTaken: isTaken)
    guard !table.constraintNames.contains(exactly: name) else {
      throw SQLError(.duplicateObject, "constraint \"\(name)\" for domain \"\(domain.name)\" already exists")
    }
    let binder = Binder(editor.statement, names: editor.names)
    let condition = try binder.require(
      binder.bind(syntax, in: binder.scope(for: table).scope, clause: .check), toBe: .bool, in: "CHECK")
    let check = CheckDescriptor(
      oid: try editor.allocateOID(in: domain.schema), name: name, expression: try binder.stored(condition),
      isValidated: isValidated)
    table.checks.append(check)
    table.sortChecks()
    domain.checks = table.checks
    try editor.depend(on: check.expression.objects)
    // A stored expression must be readable again.
    _ = try Binder(editor.statement, names: editor.names).conditions(of: domain)
    return check
  }

  /// Tests all stored values with one check, or for nil with NOT NULL. Throws 23514 or 23502.
  private func validate(_ constraint: CheckDescriptor?, of domain: TypeDescriptor, in tables: [TableDescriptor]) throws
  {
    var tested = domain
    tested.checks = constraint.map { [$0] } ?? []
    tested.columns[0].isNotNull = constraint == nil
    let check = try DomainCheck(tested, Binder(editor.statement, names: editor.names), editor.statement)
    for table in tables {
      for (position, column) in table.columns.enumerated() where column.type.contains(typeOf: domain.oid) {
        // Like PostgreSQL, this does not look into arrays and composite values.
        guard sequence(first: column.type, next: { $0.underlying?.type }).contains(where: { $0.oid == domain.oid })
        else {
          throw TypeUsers.inUse(domain.name, by: "column \"\(table.name).\(column.name)\"")
        }
        try TableCopier(from: table, editor.statement).forEachBatch(positions: [position], skipsRepeats: false) {
          rows in
          for row in rows {
            try editor.statement.checkInterruptOccasionally()
            guard var error = try check.violation(by: row[position], editor.statement) else { continue }
            let values = constraint == nil ? "null values" : "values that violate the new constraint"
            error.message = "column \"\(column.name)\" of table \"\(table.name)\" contains \(values)"
            error.column = column.name
            throw error.naming(table, editor.statement)
          }
        }
      }
    }
  }
}
