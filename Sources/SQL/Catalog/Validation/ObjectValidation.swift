import FSSQLTypes

/// The rules for the objects other than tables.
struct ObjectValidation {
  private let report: ObjectReport
  private var catalog: StoredCatalog { report.catalog }

  init(_ report: ObjectReport) { self.report = report }

  func run() {
    switch report.object.entry {
    case .view(let view):
      report.checkColumnNames(view.columns)
      report.checkTriggers(view.triggers)
    case .sequence(let sequence): check(sequence)
    case .enumeration(let type): check(type)
    case .type(let type): check(type)
    case .addOn(let addOn): check(addOn)
    // Their names and dependencies are all that can be wrong.
    case .database, .schema, .publication, .routine: break
    case .table, .statistics: preconditionFailure("tables have their own rules, and statistics are no objects")
    }
  }

  private func check(_ sequence: SequenceDescriptor) {
    if sequence.minimum >= sequence.maximum || sequence.start < sequence.minimum || sequence.start > sequence.maximum
      || sequence.cache < 1
    {
      report.add(.sequenceLimits, [], "its MINVALUE, MAXVALUE, START or CACHE is invalid")
    }
    guard let owner = sequence.column, let object = catalog.index[owner.table] else { return }
    guard let table = object.table, table.columns.contains(where: { $0.id == owner.column }) else {
      return report.add(
        .usedColumnExists, [owner.table, OID(owner.column)],
        "it belongs to column \(owner.column) of \(report.describe(owner.table)), which does not exist")
    }
    if table.schema != sequence.schema || table.owner != sequence.owner {
      report.add(.sequenceOwner, [], "it has another schema or owner than \(report.describe(table.oid))")
    }
  }

  private func check(_ type: EnumDescriptor) {
    let names = Set(type.labels.map { Array($0.name.utf8) })
    if names.count < type.labels.count || !zip(type.labels, type.labels.dropFirst()).allSatisfy({ $0.rank < $1.rank }) {
      report.add(.enumLabels, [], "its labels are repeated or out of order")
    }
  }

  private func check(_ type: TypeDescriptor) {
    report.checkColumnNames(type.columns)
    report.requireAscendingNames(type.checks.map { $0.name }, .checkOrder, of: "checks")
    guard let oid = type.range?.multirange else { return }
    let multirange = catalog.index[oid]?.typeDescriptor
    if multirange?.kind != .multirange || multirange?.columns.first?.type.dependency != type.oid {
      report.add(.rangeType, [], "\(report.describe(oid)) is not its multirange type")
    }
  }

  private func check(_ addOn: AddOnDescriptor) {
    if let definition = addOn.statistics, let table = catalog.table(definition.table) {
      for id in definition.usedColumns where !table.columns.contains(where: { $0.id == id }) {
        report.add(
          .usedColumnExists, [table.oid, OID(id)],
          "it uses column \(id) of \(report.describe(table.oid)), which does not exist")
      }
    }
    guard let members = addOn.contents?.members, !members.isEmpty else { return }
    let own = Set(members)
    for other in catalog.addOns where other.oid != addOn.oid {
      for member in other.contents?.members ?? [] where own.contains(member) {
        report.add(
          .extensionMember, [member],
          "its member \(report.describe(member)) also belongs to \(report.describe(other.oid))")
      }
    }
  }
}
