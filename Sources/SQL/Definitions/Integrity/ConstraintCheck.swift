import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Checks the rules that concern one row by itself: NOT NULL, checks, domains, the partition bound and generated columns.
struct ConstraintCheck {
  private struct Test {
    let rule: Rule
    let problem: IntegrityProblem
    /// False if the result depends on the time or the session. A row that was valid when it was written may then fail now.
    var isStable = true
    let holds: ([Datum]) throws -> Bool
  }

  private var tests: [Test] = []
  private let layout: TableLayout
  private let names: TableNames
  private let skipped: [String]
  private let session: CheckSession
  private let context: ExecutionContext
  /// See `TableDescriptor.withoutRules`.
  private let bare: TableDescriptor
  private var table: TableDescriptor { layout.table }
  private var binder: Binder { session.binder }

  private static let correction = "Correct or delete the rows."

  /// `skipped` has the names of rules. Throws `Rule.Failure`.
  init(_ layout: TableLayout, skipping skipped: [String], _ session: CheckSession) throws {
    self.layout = layout
    self.skipped = skipped
    self.session = session
    names = TableNames(layout.table, session)
    context = ExecutionContext(session.statement, parameters: [])
    bare = layout.table.withoutRules
    guard !table.isPartitioned else { return }
    for (position, column) in table.columns.enumerated() {
      if column.isNotNull { tests.append(notNull(at: position)) }
      if column.generation != nil {
        try add(Rule("generated column", column.name)) { try $0.generation(at: position, $1) }
      }
      if column.type.hasDomains { try addDomains(at: position) }
    }
    for check in table.checks where check.isValidated {
      try add(Rule("check constraint", check.name)) { try $0.test(of: check, $1) }
    }
    if table.partitionOf != nil { try add(Rule("bound of partition", table.name)) { try $0.partitionBound($1) } }
  }

  private mutating func add(_ rule: Rule, _ make: (ConstraintCheck, Rule) throws -> Test) throws {
    guard !skipped.contains(exactly: rule.name) else { return }
    let test = try rule.attempt { try make(self, rule) }
    tests.append(test)
  }

  /// Throws `Rule.Failure`.
  func check(_ values: [Datum], _ stored: KeyedRow, _ report: inout CheckReport) throws {
    for test in tests {
      switch try test.rule.evaluate({ try test.holds(values) }) {
      case .success(true): break
      case _ where !test.isStable:
        let message =
          "Some rows no longer satisfy the \(test.rule.name), whose result depends on the time or the session."
        report.add(IntegrityNote(.unstable, message))
      case .success(false): report.add(test.problem) { names.describe(stored, in: layout) }
      case .failure(let error):
        report.add(test.rule.problem(evaluationFailsIn: names)) {
          "\(names.describe(stored, in: layout)): \(error.message)"
        }
      }
    }
  }

  // MARK: - Tests

  private func notNull(at position: Int) -> Test {
    let name = table.columns[position].name
    let problem = IntegrityProblem(
      .notNull, name, "Some rows have a null in the column \"\(name)\", which is NOT NULL.", remedy: Self.correction)
    return Test(rule: Rule("column", name), problem: problem) { !$0[position].isNull }
  }

  private func test(of check: CheckDescriptor, _ rule: Rule) throws -> Test {
    var checked = bare
    checked.checks = [check]
    let rules = try binder.rules(for: checked)
    let problem = IntegrityProblem(.check, check.name, "Some rows violate the \(rule.name).", remedy: Self.correction)
    return Test(rule: rule, problem: problem, isStable: Self.isStable(rules.checks[0]), holds: passes(rules))
  }

  private func partitionBound(_ rule: Rule) throws -> Test {
    let binder = binder
    var rules = try binder.rules(for: bare)
    rules.partition = try PartitionConstraint(rules, in: session.transaction.stored, binder)
    let problem = IntegrityProblem(
      .partitionBound, table.name, "Some rows are outside the bounds of the partition.",
      remedy: "Delete the rows from \(names.table), and insert them into \(names.root) again.")
    return Test(rule: rule, problem: problem, holds: passes(rules))
  }

  private func passes(_ rules: TableRules) -> ([Datum]) throws -> Bool {
    let checker = ConstraintChecker(rules, Evaluator(context))
    return { row in
      do { try checker.check([row], isExisting: true) } catch let error as SQLError where error.state == .checkViolation
      {
        return false
      }
      return true
    }
  }

  private func generation(at position: Int, _ rule: Rule) throws -> Test {
    let column = table.columns[position]
    var generating = bare
    generating.columns[position].generation = column.generation
    guard let generator = try RowGenerator(binder.rules(for: generating), context) else {
      preconditionFailure("the table has a generated column")
    }
    var problem = IntegrityProblem(
      .generatedColumn, column.name, "In some rows, the \(rule.name) differs from the result of its expression.",
      remedy: "Connect as the table's owner \"\(table.owner)\", because the table's functions and triggers get the "
        + "rights of the session. Then compute the column again. Add a WHERE clause to change only these rows.",
      statement: "UPDATE ONLY \(names.table) SET \(TableNames.identifier(column.name)) = DEFAULT;")
    problem.role = table.owner
    return Test(rule: rule, problem: problem) { row in
      var computed = row
      try generator.complete(&computed)
      return computed[position].isIdentical(to: row[position])
    }
  }

  /// A user's function counts as stable whatever it declares, because PostgreSQL requires that of a constraint.
  private static func isStable(_ condition: Expression) -> Bool {
    !condition.contains { $0.routine == nil && $0.dependsOnSession }
  }

  // MARK: - Domains

  /// Adds a test for each validated constraint of each domain within a column's type.
  private mutating func addDomains(at position: Int) throws {
    for definition in [table.columns[position].type].definitions {
      guard let domain = session.transaction.catalog.typeDescriptor(definition.oid), domain.kind == .domain else {
        continue
      }
      let checks: [CheckDescriptor?] = domain.checks.filter { $0.isValidated }
      for check in checks + (domain.columns[0].isNotNull ? [nil] : []) {
        let constraint = check.map { "constraint \"\($0.name)\"" } ?? "NOT NULL constraint"
        let rule = Rule("\(constraint) of domain \"\(domain.name)\" in column", table.columns[position].name)
        try add(rule) { try $0.test(of: check, in: domain, at: position, $1) }
      }
    }
  }

  /// Nil stands for NOT NULL.
  private func test(of check: CheckDescriptor?, in domain: TypeDescriptor, at position: Int, _ rule: Rule) throws
    -> Test
  {
    var tested = domain
    tested.checks = check.map { [$0] } ?? []
    tested.columns[0].isNotNull = check == nil
    let statement = session.statement
    let compiled = try DomainCheck(tested, binder, statement)
    let column = table.columns[position]
    let problem = IntegrityProblem(
      .domain, "\(column.name) (\(check?.name ?? domain.name))", "Some values violate the \(rule.name).",
      remedy: Self.correction)
    let isStable = try binder.conditions(of: tested).allSatisfy(Self.isStable)
    return Test(rule: rule, problem: problem, isStable: isStable) { row in
      try Self.allValues(of: domain.oid, in: row[position], column.type) {
        try compiled.violation(by: $0, statement) == nil
      }
    }
  }

  /// Returns whether all values of a domain within a value satisfy a condition. A null element or field is not tested, because
  /// extending an array or adding an attribute creates one without a check.
  private static func allValues(of domain: OID, in value: Datum, _ type: SQLType, satisfy: (Datum) throws -> Bool)
    throws
    -> Bool
  {
    guard type.hasDomains else { return true }
    if let underlying = type.underlying {
      return try type.oid == domain
        ? satisfy(value) : allValues(of: domain, in: value, underlying.type, satisfy: satisfy)
    }
    func holds(_ part: Datum, _ type: SQLType) throws -> Bool {
      try part.isNull || allValues(of: domain, in: part, type, satisfy: satisfy)
    }
    if case .array(let array) = value, let element = type.element {
      return try array.elements.allSatisfy { try holds($0, element) }
    }
    if case .ranges(let ranges) = value, let subtype = type.rangeSubtype {
      return try ranges.cuts.allSatisfy { try holds($0.value, subtype) }
    }
    if case .record(let record) = value, let fields = type.fields {
      return try zip(record.values, fields).allSatisfy { try holds($0, $1.type) }
    }
    return true
  }
}
