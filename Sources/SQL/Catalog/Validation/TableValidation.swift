import FSSQLTypes
import FSSchema

/// The rules for a table's columns, keys, constraints, storage and policies.
struct TableValidation {
  private let table: TableDescriptor
  private let report: ObjectReport
  private var catalog: StoredCatalog { report.catalog }

  init(_ table: TableDescriptor, _ report: ObjectReport) {
    self.table = table
    self.report = report
  }

  func run() {
    report.checkColumnNames(table.columns)
    checkExpressions()
    checkIdentities()
    checkRowType()
    checkPrimaryKey()
    checkConstraintNames()
    checkStorage()
    checkRewriteStorage()
    checkExpiry()
    report.checkTriggers(table.triggers)
    report.requireUniqueNames(table.rowSecurity.policies.map { ($0.oid, $0.name) }, .uniquePolicyName, of: "policies")
    for membership in table.publications where catalog.publication(membership.publication) == nil {
      report.add(
        .publicationExists, [membership.publication],
        "it is in publication \(membership.publication), which does not exist")
    }
  }

  private func checkExpressions() {
    guard !table.checks.isEmpty || table.columns.contains(where: { $0.generation != nil }) else { return }
    let ids = Set(table.columns.map { $0.id })
    let generated = Set(table.generatedPositions.map { table.columns[$0].id })
    func requireColumns(of expression: StoredExpression, _ user: String) {
      for id in expression.columns where !ids.contains(id) {
        report.add(.expressionColumnExists, [OID(id)], "\(user) uses column \(id), which does not exist")
      }
    }
    for check in table.checks { requireColumns(of: check.expression, "constraint \"\(check.name)\"") }
    for column in table.columns {
      guard let generation = column.generation else { continue }
      requireColumns(of: generation, "generated column \"\(column.name)\"")
      if column.defaultValue != nil || generation.columns.contains(where: generated.contains) {
        report.add(
          .generation, [OID(column.id)], "generated column \"\(column.name)\" has a default or uses a generated column")
      }
    }
  }

  private func checkIdentities() {
    for column in table.columns where column.identity != nil {
      let sequence = column.defaultValue?.objects.first.flatMap { catalog.index[$0]?.sequence }
      guard !column.isNotNull || sequence?.column != .init(table: table.oid, column: column.id) else { continue }
      report.add(.identity, [OID(column.id)], "identity column \"\(column.name)\" is nullable or owns no sequence")
    }
  }

  private func checkRowType() {
    guard let oid = table.ofType, let object = catalog.index[oid] else { return }
    let type = object.typeDescriptor
    let matches = table.columns.elementsEqual(type?.columns ?? []) { $0.name === $1.name && $0.hasType(of: $1) }
    if type?.kind != .composite || !matches {
      report.add(.typedTable, [oid], "its columns differ from the attributes of \(report.describe(oid))")
    }
  }

  private func checkPrimaryKey() {
    let keys = table.allIndexes.filter { $0.isDeclaredPrimary }
    if keys.count > 1 { report.add(.primaryKey, [], "it has more than one primary key") }
    if let key = table.primaryKey, key.storage != nil || key.constraint == nil {
      report.add(.primaryKey, [key.oid], "primary key \"\(key.name)\" has its own storage or no constraint")
    }
    for key in keys {
      for part in key.columns where part.id != 0 && !table.column(part.id).isNotNull {
        report.add(
          .keyIsNotNull, [OID(part.id)], "column \"\(table.column(part.id).name)\" of the primary key is nullable")
      }
    }
  }

  private func checkConstraintNames() {
    report.requireUniqueNames(
      Array(zip(table.constraintOIDs, table.constraintNames)), .uniqueConstraintName, of: "constraints")
    report.requireAscendingNames(table.checks.map { $0.name }, .checkOrder, of: "checks")
  }

  private func checkStorage() {
    let names = table.storageNames
    for (position, name) in names.enumerated() {
      let isNamed = position == 0 && table.hasNamedStorage
      if !isNamed, StorageName.parse(name)?.id == nil {
        report.add(.storageName, [], "\"\(name)\" is not the name of a stored table")
      }
      for other in catalog.index.members(of: .named(name)) {
        let count = other.table?.storageNames.count { Name($0) == Name(name) } ?? 0
        guard count > (other.oid == table.oid ? 1 : 0) else { continue }
        report.add(
          .uniqueStorage, [other.oid], "stored table \"\(name)\" is also used by \(report.describe(other.oid))")
      }
    }
    if !table.fitsStorage {
      report.add(.storageFormat, [], "its columns or its primary key differ from those of its typed storage")
    }
  }

  /// The sources of one job can share their destinations.
  private func checkRewriteStorage() {
    guard let rewrite = table.rewrite, let names = rewrite.target?.storage else { return }
    var seen: Set<String> = []
    for name in names {
      if StorageName.parse(name)?.id == nil {
        report.add(.storageName, [], "\"\(name)\" is not the name of a stored table")
      }
      let otherJob = catalog.tables(rewrittenInto: name).first { $0.rewrite?.job != rewrite.job }
      let repeated = seen.insert(name).inserted ? nil : table
      guard let other = catalog.table(owning: name) ?? otherJob ?? repeated else { continue }
      report.add(
        .uniqueStorage, [other.oid], "its new stored table \"\(name)\" is also used by \(report.describe(other.oid))")
    }
  }

  private func checkExpiry() {
    if let column = table.expiryColumn.map(table.column), column.type.isDomain || column.type != .timestamptz {
      report.add(.expiryType, [], "expiry column \"\(column.name)\" has the type \(column.type.displayName)")
    }
    guard !table.isPartitioned else { return }
    for id in catalog.expiryColumns(of: table) where table.expiryIndex(on: id) == nil {
      report.add(.expiryIndex, [OID(id)], "expiry column \"\(table.column(id).name)\" has no index")
    }
  }
}

extension ObjectReport {
  func checkColumnNames(_ columns: [ColumnDescriptor]) {
    requireUniqueNames(columns.map { (OID($0.id), $0.name) }, .uniqueColumnName, of: "columns")
  }

  func checkTriggers(_ triggers: [TriggerDescriptor]) {
    requireAscendingNames(triggers.map { $0.name }, .triggerOrder, of: "triggers")
    for trigger in triggers {
      guard let function = catalog.index[trigger.function], function.routine?.result != .trigger else { continue }
      add(
        .triggerFunction, [trigger.oid],
        "trigger \"\(trigger.name)\" calls \(describe(function.oid)), which is not a trigger function")
    }
  }
}

extension ColumnDescriptor {
  func hasType(of other: ColumnDescriptor) -> Bool {
    type.oid == other.type.oid && modifier == other.modifier && collation == other.collation
  }
}
