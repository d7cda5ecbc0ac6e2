import FSSQLTypes

/// The rules for the foreign keys of a table, and for its list of referencing tables.
struct ForeignKeyValidation {
  private let table: TableDescriptor
  private let report: ObjectReport
  private var catalog: StoredCatalog { report.catalog }

  init(_ table: TableDescriptor, _ report: ObjectReport) {
    self.table = table
    self.report = report
  }

  func run() {
    for key in table.foreignKeys { check(key) }
    var seen: Set<OID> = []
    for oid in table.referencedBy {
      let refers = catalog.table(oid)?.foreignKeys.contains { $0.parent == table.oid && $0.inheritedFrom == nil }
      guard refers != true || !seen.insert(oid).inserted else { continue }
      report.add(
        .referencingTable, [oid],
        "it lists \(report.describe(oid)) as referencing it, although that has no such foreign key or is listed twice")
    }
  }

  private func check(_ key: ForeignKeyDescriptor) {
    func add(_ rule: CatalogProblem.Rule, _ problem: String) {
      report.add(rule, [key.oid], "foreign key \"\(key.name)\" refers to \(report.describe(key.parent)), \(problem)")
    }
    guard let parent = catalog.table(key.parent) else { return add(.referencedTable, "which is not a table") }
    if key.inheritedFrom == nil, !parent.referencedBy.contains(table.oid) {
      add(.listedByReferencedTable, "whose writers do not know of the key")
    }
    guard let index = parent.allIndexes.first(where: { $0.oid == key.parentIndex }), index.isUnique,
      index.expressions.isEmpty, index.columns.map({ $0.id }).sorted() == key.parentColumns.sorted()
    else { return add(.referencedIndex, "which lacks the unique index of the key") }
    for (own, other) in zip(key.columns.map(table.column), key.parentColumns.map(parent.column))
    where ColumnComparison(child: own, parent: other) == nil {
      add(.referencedTypes, "whose column \"\(other.name)\" cannot be compared with \"\(own.name)\"")
    }
  }
}
