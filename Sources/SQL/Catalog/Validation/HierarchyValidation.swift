import FSSQLTypes
import FSSchema

/// The rules for partitions and for inheritance. A child compares itself with its parents, so no rule visits all partitions.
struct HierarchyValidation {
  /// An index, a foreign key or a row trigger. Each partition has a *copy* of those of its parent.
  private struct Part {
    let oid: OID
    let description: String
    let inheritedFrom: OID?
    /// False for an invalid index, to which the copies are attached one by one.
    var needsCopy = true
  }

  private let table: TableDescriptor
  private let report: ObjectReport
  private var catalog: StoredCatalog { report.catalog }

  init(_ table: TableDescriptor, _ report: ObjectReport) {
    self.table = table
    self.report = report
  }

  func run() {
    if let key = table.partitionKey { check(key) }
    if let link = table.partitionOf {
      check(link)
    } else {
      checkOriginals(in: nil)
    }
    if table.usesInheritance { checkInheritance() }
  }

  // MARK: - Partitions

  private func check(_ key: PartitionKey) {
    for part in key.columns where part.id != 0 && part.type.base.oid != table.column(part.id).type.base.oid {
      report.add(
        .partitionKey, [OID(part.id)],
        "the partition key has another type than column \"\(table.column(part.id).name)\"")
    }
    for index in table.allIndexes where index.isDeclaredUnique {
      guard key.columns.contains(where: { part in part.id == 0 || !index.columns.contains { $0.id == part.id } }) else {
        continue
      }
      report.add(.partitionedIndex, [index.oid], "unique index \"\(index.name)\" lacks a column of the partition key")
    }
  }

  private func check(_ link: PartitionLink) {
    guard let parent = catalog.table(link.parent), let key = parent.partitionKey else {
      return report.add(
        .parentIsPartitioned, [], "it is a partition of \(report.describe(link.parent)), which is not partitioned")
    }
    if catalog.ancestors(of: table).contains(where: { $0.oid == table.oid }) {
      report.add(.noCycle, [], "it is a partition of itself")
    }
    check(link, fits: key)
    checkInheritedParts(of: parent)
    let names = Set(parent.columns.map { Name($0.name) })
    for column in table.columns where !names.contains(Name(column.name)) {
      report.add(.ownColumn, [OID(column.id)], "\(report.describe(parent.oid)) lacks its column \"\(column.name)\"")
    }
    checkOriginals(in: parent)
    checkCopies(of: parent)
  }

  private func check(_ link: PartitionLink, fits key: PartitionKey) {
    guard let bound = try? key.decode(link.bound) else {
      return report.add(.partitionBound, [], "its bound does not fit the key of \(report.describe(link.parent))")
    }
    // If the map cannot be built, another partition reports its own bound.
    guard let map = try? catalog.partitionMap(of: link.parent) else { return }
    var pieces = [bound]
    if case .list(let values) = bound { pieces = values.map { .list(values: [$0]) } }
    for piece in pieces {
      guard let other = map.position(overlapping: piece).map({ map.partitions[$0].oid }), other != table.oid else {
        continue
      }
      report.add(.disjointBounds, [], "its bound overlaps that of \(report.describe(other))")
    }
  }

  private static func parts(of table: TableDescriptor) -> [Part] {
    var parts: [Part] = []
    for index in table.allIndexes {
      parts.append(
        Part(
          oid: index.oid, description: "index \"\(index.name)\"", inheritedFrom: index.inheritedFrom,
          needsCopy: index.isValid))
    }
    for key in table.foreignKeys {
      parts.append(Part(oid: key.oid, description: "foreign key \"\(key.name)\"", inheritedFrom: key.inheritedFrom))
    }
    for trigger in table.triggers where trigger.isForEachRow {
      parts.append(
        Part(oid: trigger.oid, description: "trigger \"\(trigger.name)\"", inheritedFrom: trigger.inheritedFrom))
    }
    return parts
  }

  private func checkOriginals(in parent: TableDescriptor?) {
    let originals: [OID] = parent.map(Self.parts)?.map { $0.oid } ?? []
    for part in Self.parts(of: table) {
      guard let original = part.inheritedFrom, !originals.contains(original) else { continue }
      report.add(.originalExists, [part.oid], "\(part.description) is inherited, but no parent has the original")
    }
  }

  private func checkCopies(of parent: TableDescriptor) {
    let own = Self.parts(of: table)
    for original in Self.parts(of: parent) {
      let count = own.count { $0.inheritedFrom == original.oid }
      guard count > 1 || count == 0 && original.needsCopy else { continue }
      report.add(
        .copyExists, [original.oid],
        "it has \(count) copies of \(original.description) of \(report.describe(parent.oid))")
    }
    func areSame(_ ids: [UInt16], _ originals: [UInt16]) -> Bool {
      ids.elementsEqual(originals) { $0 == 0 || $1 == 0 ? $0 == $1 : table.column($0).name === parent.column($1).name }
    }
    var different: [OID] = []
    for copy in table.allIndexes {
      guard let index = parent.allIndexes.first(where: { $0.oid == copy.inheritedFrom }) else { continue }
      let isSame =
        areSame(copy.columns.map { $0.id }, index.columns.map { $0.id }) && copy.method == index.method
        && copy.isUnique == index.isUnique && (copy.isValid || !index.isValid)
      if !isSame { different.append(copy.oid) }
    }
    for copy in table.foreignKeys {
      guard let key = parent.foreignKeys.first(where: { $0.oid == copy.inheritedFrom }) else { continue }
      let hasSameTarget =
        copy.parent == key.parent && copy.parentIndex == key.parentIndex && copy.parentColumns == key.parentColumns
      if !hasSameTarget || !areSame(copy.columns, key.columns) || copy.options != key.options {
        different.append(copy.oid)
      }
    }
    for copy in table.triggers {
      guard let trigger = parent.triggers.first(where: { $0.oid == copy.inheritedFrom }) else { continue }
      let firesAlike = copy.timing == trigger.timing && copy.events == trigger.events
      if !firesAlike || copy.function != trigger.function || !areSame(copy.columns, trigger.columns) {
        different.append(copy.oid)
      }
    }
    for part in own where different.contains(part.oid) {
      report.add(
        .copyMatches, [part.oid], "\(part.description) differs from its original in \(report.describe(parent.oid))")
    }
  }

  // MARK: - Inheritance

  private func checkInheritance() {
    for oid in table.children where catalog.table(oid)?.parents.contains(table.oid) != true {
      report.add(.listedByChild, [oid], "its child \(report.describe(oid)) does not inherit from it")
    }
    for oid in table.parents {
      guard let parent = catalog.table(oid), parent.children.contains(table.oid) else {
        report.add(.listedByParent, [oid], "its parent \(report.describe(oid)) does not list it as a child")
        continue
      }
      checkInheritedParts(of: parent)
    }
    if ([table] + catalog.tables(above: table)).contains(where: { $0.parents.contains(table.oid) }) {
      report.add(.noCycle, [], "it inherits from itself")
    }
  }

  /// An inheritor can drop NOT NULL and can generate a column of its own accord, but a partition cannot.
  private func checkInheritedParts(of parent: TableDescriptor) {
    let columns = Dictionary(table.columns.map { (Name($0.name), $0) }) { first, _ in first }
    for column in parent.columns {
      let fits = columns[Name(column.name)].map { (own: ColumnDescriptor) -> Bool in
        guard parent.isPartitioned else { return own.hasType(of: column) }
        return own.hasType(of: column) && (own.isNotNull || !column.isNotNull)
          && (own.generation == nil) == (column.generation == nil)
      }
      guard fits != true else { continue }
      report.add(
        .inheritedColumn, [parent.oid, OID(column.id)],
        "column \"\(column.name)\" of its parent \(report.describe(parent.oid)) is \(fits == nil ? "missing" : "defined differently")"
      )
    }
    for check in parent.checks where check.isNoInherit != true {
      if let own = table.inheritableCheck(check.name), own.isValidated || !check.isValidated { continue }
      report.add(
        .inheritedCheck, [check.oid],
        "constraint \"\(check.name)\" of its parent \(report.describe(parent.oid)) is missing or not validated")
    }
  }
}
