import FSSQLTypes

extension CatalogEntry {
  /// The OIDs of the other objects on which this one or its parts depend. Some may be repeated.
  package var dependencies: [OID] {
    let own = oid
    var found: [OID] = []
    forEachDependency { dependency in
      let object = dependency.referent.object
      if object != own, object != found.last { found.append(object) }
    }
    return found
  }

  /// Calls `visit` with each edge that starts at this object or at one of its parts. Some may be repeated.
  ///
  /// Whatever is added to a descriptor, and names another object or a column, has to be listed here.
  package func forEachDependency(_ visit: (Dependency) -> Void) {
    withoutActuallyEscaping(visit) { visit in
      let edges = EdgeVisitor(object: oid, visit: visit)
      switch self {
      case .table(let table): edges.add(table)
      case .view(let view):
        edges.addQuery(of: view)
        edges.addDefaults(of: view.columns)
        edges.add(view.triggers)
      case .type(let type): edges.add(type)
      case .routine(let routine):
        edges.add(.routine, onObjects: routine.dependencies)
        edges.add(.routine, onColumnsOf: routine.references)
      case .addOn(let addOn): edges.add(addOn)
      case .publication(let publication):
        for member in publication.schemas {
          edges.add(.publishedSchema(member.oid), on: .object(member.schema), .automatic)
        }
      case .sequence(let sequence):
        guard let owner = sequence.column else { break }
        edges.add(.ownedSequence, on: .column(owner.column, of: owner.table), .automatic)
      case .database, .schema, .enumeration, .statistics: break
      }
    }
  }
}

/// Reports the edges of one object.
private struct EdgeVisitor {
  let object: OID
  let visit: (Dependency) -> Void

  func add(_ part: Dependent.Part, on referent: Referent, _ kind: Dependency.Kind = .normal) {
    visit(Dependency(dependent: Dependent(part: part, object: object), referent: referent, kind: kind))
  }

  func add(_ part: Dependent.Part, onObjects objects: [OID], _ kind: Dependency.Kind = .normal) {
    for oid in objects { add(part, on: .object(oid), kind) }
  }

  /// The columns are the object's own, unless `table` is given.
  func add(_ part: Dependent.Part, onColumns ids: [UInt16], of table: OID? = nil, _ kind: Dependency.Kind = .normal) {
    for id in ids { add(part, on: .column(id, of: table ?? object), kind) }
  }

  func add(_ part: Dependent.Part, onColumnsOf references: [ViewDescriptor.Reference]) {
    for reference in references { add(part, onColumns: reference.usedColumns, of: reference.oid) }
  }

  // MARK: - Tables

  func add(_ table: TableDescriptor) {
    if let view = table.definingView { addQuery(of: view) }
    if let type = table.ofType { add(.typedTable, on: .object(type)) }
    addHierarchy(of: table)
    for column in table.columns {
      add(.column(column.id), onObjects: column.typeAndCollation)
      guard let generation = column.generation else { continue }
      add(.generatedColumn(column.id), onObjects: generation.objects)
      add(.generatedColumn(column.id), onColumns: generation.columns)
    }
    addDefaults(of: table.columns)
    for index in table.indexes { add(index, as: .index(index.oid), of: table) }
    if let key = table.primaryKey { add(key, as: .primaryKey(key.oid), of: table) }
    for check in table.checks {
      add(.check(check.oid), onObjects: check.expression.objects)
      add(.check(check.oid), onColumns: check.expression.columns, .automatic)
    }
    for key in table.foreignKeys {
      add(.foreignKey(key.oid), onColumns: key.columns, .automatic)
      // Only the original of a partition's copy is reported, or stands in the way of a drop.
      let kind: Dependency.Kind = key.inheritedFrom == nil ? .normal : .automatic
      add(.foreignKey(key.oid), onColumns: key.parentColumns, of: key.parent, kind)
      add(.foreignKey(key.oid), on: .index(key.parentIndex, of: key.parent), kind)
    }
    add(table.triggers)
    for policy in table.rowSecurity.policies {
      add(.policy(policy.oid), onObjects: policy.usedObjects)
      add(.policy(policy.oid), onColumnsOf: policy.references)
    }
    for member in table.publications {
      add(.publishedTable(member.oid), on: .object(member.publication), .automatic)
      add(.publishedTable(member.oid), onColumns: member.usedColumns)
    }
    if let id = table.expiryColumn { add(.parameter(TableDescriptor.expiryParameter), on: .column(id, of: object)) }
    if let mark = table.rewrite { add(mark) }
  }

  /// The other destinations and successors have the same columns, checks and indexes as the first.
  private func add(_ mark: PendingRewrite) {
    for case let model? in [mark.target?.destinations.first?.table, mark.outcome?.successors.first] {
      CatalogEntry.table(model).forEachDependency { dependency in
        guard dependency.dependent.part.shapesStoredRows, case .object = dependency.referent else { return }
        add(.rewrite, on: dependency.referent)
      }
    }
    for conversion in mark.target?.conversions ?? [] { add(.rewrite, onObjects: conversion.value.objects) }
  }

  private func addHierarchy(of table: TableDescriptor) {
    add(.child, onObjects: table.parents)
    if let link = table.partitionOf { add(.partition, on: .object(link.parent), .automatic) }
    guard let key = table.partitionKey else { return }
    add(
      .partitionKey, onObjects: key.asIndex.usedObjects + key.usedColumns.flatMap { table.column($0).typeAndCollation })
    add(.partitionKey, onColumns: key.usedColumns, .required)
  }

  private func add(_ index: IndexDescriptor, as part: Dependent.Part, of table: TableDescriptor) {
    add(part, onObjects: index.usedObjects)
    for key in index.columns where key.id != 0 { add(part, on: .column(key.id, of: object), .automatic) }
    add(part, onColumns: index.included, .automatic)
    for expression in index.expressions {
      add(part, onColumns: expression.columns, index.isExclusion ? .normal : .automatic)
    }
    if let original = index.inheritedFrom, let link = table.partitionOf {
      add(part, on: .index(original, of: link.parent), .automatic)
    }
  }

  // MARK: - Tables and views

  func addQuery(of view: ViewDescriptor) {
    add(.view, onObjects: view.dependencies + view.primaryKeys)
    add(.view, onColumnsOf: view.references)
    if let owner = view.extensionOID { add(.view, on: .object(owner), .automatic) }
  }

  func addDefaults(of columns: [ColumnDescriptor]) {
    for column in columns {
      guard let value = column.defaultValue else { continue }
      add(.columnDefault(column.id), on: .column(column.id, of: object), .automatic)
      add(.columnDefault(column.id), onObjects: value.objects, column.identity == nil ? .normal : .required)
    }
  }

  func add(_ triggers: [TriggerDescriptor]) {
    for trigger in triggers {
      add(.trigger(trigger.oid), onObjects: trigger.usedObjects)
      add(.trigger(trigger.oid), onColumns: trigger.usedColumns)
      if let table = trigger.constraint?.referencedTable { add(.trigger(trigger.oid), on: .object(table), .automatic) }
    }
  }

  // MARK: - Other objects

  func add(_ type: TypeDescriptor) {
    add(.type, onObjects: type.usedFunctions)
    if let owner = type.extensionOID { add(.type, on: .object(owner), .automatic) }
    for column in type.columns {
      add(type.kind == .composite ? .attribute(column.id) : .type, onObjects: column.typeAndCollation)
      add(.type, onObjects: column.defaultValue?.objects ?? [])
    }
    for check in type.checks { add(.domainCheck(check.oid), onObjects: check.expression.objects) }
  }

  func add(_ addOn: AddOnDescriptor) {
    guard let statistics = addOn.statistics else {
      // An extension cannot exist without any of its members.
      return add(.addOn, onObjects: addOn.dependencies + (addOn.contents?.members ?? []))
    }
    add(.statistics, on: .object(statistics.table), .automatic)
    add(.statistics, onColumns: statistics.usedColumns, of: statistics.table, .automatic)
    add(.statistics, onObjects: statistics.usedObjects)
  }
}

extension Dependent.Part {
  /// Whether the part determines which rows a table can store, in which form, or where.
  fileprivate var shapesStoredRows: Bool {
    switch self {
    case .column, .generatedColumn, .partitionKey, .primaryKey, .index, .check: true
    case .partition, .child, .typedTable, .addOn, .view, .routine, .type, .statistics, .attribute, .domainCheck,
      .policy, .trigger, .foreignKey, .parameter, .publishedTable, .publishedSchema, .columnDefault, .rewrite,
      .ownedSequence:
      false
    }
  }
}
