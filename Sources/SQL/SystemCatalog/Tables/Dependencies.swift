import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// The rows of `pg_depend`: the dependencies among the objects that users have created.
///
/// pg_dump orders its output by them, and pg_restore its parallel jobs. As in PostgreSQL, dependencies on built-in
/// objects are not listed.
struct Dependencies {
  /// The raw values are those of `pg_depend.deptype`.
  private enum Kind: String {
    /// The referenced object can be dropped only with CASCADE.
    case normal = "n"
    /// The dependent object is dropped with the referenced one.
    case automatic = "a"
    /// The dependent object is part of the referenced one.
    case `internal` = "i"
    /// The dependent object is a member of the referenced extension.
    case member = "e"
    /// The dependent object is a partition's copy of the referenced one, and belongs to the referenced partition.
    case partitionPrimary = "P", partitionSecondary = "S"
  }

  /// An object, or one of a relation's columns.
  private struct Address {
    /// The OID of the system table that lists the object.
    let list: OID
    let oid: OID
    var column: UInt16 = 0

    static func relation(_ oid: OID, column: UInt16 = 0) -> Address {
      Address(list: SystemOID.relation, oid: oid, column: column)
    }
    static func type(_ oid: OID) -> Address { Address(list: SystemOID.type, oid: oid) }
    static func routine(_ oid: OID) -> Address { Address(list: SystemOID.routine, oid: oid) }
    static func constraint(_ oid: OID) -> Address { Address(list: SystemOID.constraint, oid: oid) }
    static func addOn(_ addOn: AddOnDescriptor) -> Address { Address(list: addOn.kind.list, oid: addOn.oid) }
    static func schema(_ oid: OID) -> Address { Address(list: SystemOID.namespace, oid: oid) }
  }

  /// The system tables that list the objects on either side of a dependency.
  static let classes: [OID] = [
    AddOnKind.extension.list, AddOnKind.configuration.list, AddOnKind.dictionary.list, SystemOID.operatorClass,
    SystemOID.operatorFamily, AddOnKind.collation.list, SystemOID.template, AddOnKind.operator.list,
    AddOnKind.cast.list, AddOnKind.statistics.list, SystemOID.accessMethod,
    SystemOID.type, SystemOID.relation, SystemOID.defaultValue, SystemOID.constraint, SystemOID.namespace,
    SystemOID.rule, SystemOID.trigger, SystemOID.policy, SystemOID.routine,
    SystemOID.publication, SystemOID.publishedTable, SystemOID.publishedSchema,
  ]

  private let catalog: CatalogSnapshot
  private(set) var rows: [SystemTable.Row] = []

  init(_ view: SystemView) {
    catalog = view.catalog
    for type in view.sources.types + view.sources.rowTypes {
      add(
        .type(type.oid), on: type.isRowType ? .relation(type.object) : .schema(type.schema),
        type.isRowType ? .internal : .normal)
      add(.type(type.oid + 1), on: .type(type.oid), .internal)
    }
    for type in view.sources.typeDescriptors { add(type) }
    for sequence in view.sources.sequences { add(sequence) }
    for table in view.sources.tables { add(table) }
    for stored in view.sources.views { addSchemaAndTypes(of: .view(stored)) }
    for stored in view.sources.views + view.sources.materializedViews { add(stored) }
    for (trigger, relation) in view.triggers { add(trigger, of: relation.identity.oid) }
    for routine in view.sources.routines { add(routine) }
    for addOn in view.sources.addOns { add(addOn) }
    for (oid, owner) in view.sources.extensionMembers {
      add(member: Address(list: catalog.list(ofMember: oid), oid: oid), of: owner)
    }
    for publication in view.sources.publications { add(publication) }
    for entry in view.defaults {
      let address = Address(list: SystemOID.defaultValue, oid: entry.oid)
      let isGenerated = catalog.table(entry.table)?.column(entry.column).generation != nil
      add(address, on: .relation(entry.table, column: entry.column), isGenerated ? .internal : .automatic)
      for column in entry.value.columns { add(address, on: .relation(entry.table, column: column)) }
      add(address, onObjects: entry.value.objects)
    }
  }

  private mutating func add(_ dependent: Address, on referenced: Address, _ kind: Kind = .normal) {
    rows.append([
      "classid": .integer(dependent.list), "objid": .integer(dependent.oid), "objsubid": .integer(dependent.column),
      "refclassid": .integer(referenced.list), "refobjid": .integer(referenced.oid),
      "refobjsubid": .integer(referenced.column), "deptype": .text(kind.rawValue),
    ])
  }

  /// Without any columns, the dependency is on the whole table.
  private mutating func add(_ dependent: Address, onColumns columns: [UInt16], of table: OID, _ kind: Kind = .normal) {
    for column in columns.isEmpty ? [0] : Set(columns).sorted() {
      add(dependent, on: .relation(table, column: column), kind)
    }
  }

  /// Each object is an add-on, a routine, a type or a relation.
  private mutating func add(_ dependent: Address, onObjects objects: [OID]) {
    for oid in objects {
      guard catalog.schema(oid) == nil else {
        add(dependent, on: .schema(oid))
        continue
      }
      let other: Address =
        catalog.routine(oid) != nil ? .routine(oid) : catalog.type(oid) != nil ? .type(oid) : .relation(oid)
      add(dependent, on: catalog.addOn(oid).map(Address.addOn) ?? other)
    }
  }

  private mutating func add(_ addOn: AddOnDescriptor) {
    if addOn.schema != SchemaDescriptor.system.oid { add(.addOn(addOn), on: .schema(addOn.schema)) }
    if let statistics = addOn.statistics {
      add(.addOn(addOn), onColumns: statistics.usedColumns, of: statistics.table, .automatic)
      return add(.addOn(addOn), onObjects: statistics.usedObjects)
    }
    add(.addOn(addOn), onObjects: addOn.dependencies.filter { $0 != addOn.extensionOID })
    add(member: .addOn(addOn), of: addOn.extensionOID)
    for object in ProvidedObject.all where object.provider?.oid == addOn.oid {
      add(member: Address(list: object.list, oid: object.oid), of: addOn.oid)
    }
  }

  private mutating func add(member: Address, of extensionOID: OID?) {
    if let extensionOID { add(member, on: Address(list: AddOnKind.extension.list, oid: extensionOID), .member) }
  }

  private mutating func addSchemaAndTypes(of relation: Relation) {
    let identity = relation.identity
    add(.relation(identity.oid), on: .schema(identity.schema))
    for column in relation.columns {
      if let oid = column.collation?.dependency { add(.relation(identity.oid, column: column.id), onObjects: [oid]) }
    }
    for column in relation.columns where column.type.dependency != nil {
      add(.relation(identity.oid, column: column.id), on: .type(column.type.oid))
    }
  }

  private mutating func add(_ routine: RoutineDescriptor) {
    let address = Address.routine(routine.oid)
    add(address, on: .schema(routine.schema))
    add(member: address, of: routine.extensionOID)
    if let type = routine.constructedType { add(address, on: .type(type), .internal) }
    for oid in Set(routine.types.filter { $0.dependency != nil }.map { $0.oid }).sorted() {
      add(address, on: .type(oid))
    }
    add(address, onObjects: Set(routine.usedObjects).sorted())
  }

  private mutating func add(_ type: TypeDescriptor) {
    if type.kind == .composite { add(.relation(type.relationOID), on: .type(type.oid), .internal) }
    add(.type(type.oid), onObjects: type.usedFunctions)
    add(member: .type(type.oid), of: type.extensionOID)
    for column in type.columns {
      let address: Address = type.kind != .composite ? .type(type.oid) : .relation(type.relationOID, column: column.id)
      if column.type.dependency != nil {
        add(address, on: .type(column.type.oid), type.kind == .multirange ? .internal : .normal)
      }
      if let oid = column.collation?.dependency { add(address, onObjects: [oid]) }
      add(address, onObjects: column.defaultValue?.objects ?? [])
    }
    for check in type.checks {
      add(.constraint(check.oid), on: .type(type.oid), .automatic)
      add(.constraint(check.oid), onObjects: check.expression.objects)
    }
  }

  private mutating func add(_ sequence: SequenceDescriptor) {
    addSchemaAndTypes(of: .sequence(sequence))
    guard let owner = sequence.column, let table = catalog.table(owner.table) else { return }
    // OWNED BY can give an identity column further sequences.
    let column = table.column(owner.column)
    let kind: Kind = column.identity != nil && column.defaultValue?.objects == [sequence.oid] ? .internal : .automatic
    add(.relation(sequence.oid), on: .relation(table.oid, column: owner.column), kind)
  }

  private mutating func add(_ table: TableDescriptor) {
    addSchemaAndTypes(of: .table(table))
    if let type = table.ofType { add(.relation(table.oid), on: .type(type)) }
    addPartitioning(of: table)
    for policy in table.rowSecurity.policies { add(policy, of: table.oid) }
    for membership in table.publications { add(membership, of: table.oid) }
    for index in table.allIndexes {
      if let constraint = index.constraint { add(.relation(index.oid), on: .constraint(constraint), .internal) }
      let dependent = index.constraint.map(Address.constraint) ?? .relation(index.oid)
      add(dependent, onColumns: index.usedColumns, of: table.oid, .automatic)
      let hasPlainColumn = !index.included.isEmpty || index.columns.contains { $0.id != 0 }
      if index.constraint == nil, !hasPlainColumn, !index.usedColumns.isEmpty {
        add(dependent, on: .relation(table.oid), .automatic)
      }
      add(dependent, onObjects: index.usedObjects)
    }
    for check in table.checks {
      add(.constraint(check.oid), onColumns: check.expression.columns, of: table.oid, .automatic)
      for column in check.expression.columns { add(.constraint(check.oid), on: .relation(table.oid, column: column)) }
      add(.constraint(check.oid), onObjects: check.expression.objects)
    }
    for key in table.foreignKeys {
      add(.constraint(key.oid), onColumns: key.columns, of: table.oid, .automatic)
      add(.constraint(key.oid), onColumns: key.parentColumns, of: key.parent)
      add(.constraint(key.oid), on: .relation(key.parentIndex))
    }
  }

  private mutating func add(_ publication: Publication) {
    for membership in publication.schemas {
      let address = Address(list: SystemOID.publishedSchema, oid: membership.oid)
      add(address, on: Address(list: SystemOID.publication, oid: publication.oid), .automatic)
      add(address, on: .schema(membership.schema), .automatic)
    }
  }

  private mutating func add(_ membership: Publication.TableMembership, of table: OID) {
    let address = Address(list: SystemOID.publishedTable, oid: membership.oid)
    add(address, on: Address(list: SystemOID.publication, oid: membership.publication), .automatic)
    add(address, on: .relation(table), .automatic)
    for column in membership.usedColumns { add(address, on: .relation(table, column: column)) }
  }

  private mutating func add(_ policy: RowPolicy, of table: OID) {
    let address = Address(list: SystemOID.policy, oid: policy.oid)
    add(address, on: .relation(table), .automatic)
    for oid in Set(policy.references.map { $0.oid }).sorted() where oid >= 16_384 {
      let columns: [UInt16] = policy.references.filter { $0.oid == oid }.flatMap { $0.usedColumns }
      if !columns.isEmpty {
        add(address, onColumns: columns, of: oid)
      } else if oid != table {
        add(address, onObjects: [oid])
      }
    }
    for key in policy.conditions.flatMap({ $0.primaryKeys }) { add(address, on: .constraint(key)) }
  }

  private mutating func addPartitioning(of table: TableDescriptor) {
    let whole = Address.relation(table.oid)
    if let key = table.partitionKey {
      for column in Set(key.usedColumns).sorted() { add(.relation(table.oid, column: column), on: whole, .internal) }
      add(whole, onObjects: key.asIndex.usedObjects)
    }
    for parent in table.parents { add(whole, on: .relation(parent)) }
    guard let link = table.partitionOf else { return }
    add(whole, on: .relation(link.parent), .automatic)
    var copies: [(list: OID, oid: OID, original: OID?)] = table.allIndexes.map {
      (SystemOID.relation, $0.oid, $0.inheritedFrom)
    }
    for key in table.foreignKeys { copies.append((SystemOID.constraint, key.oid, key.inheritedFrom)) }
    for trigger in table.triggers { copies.append((SystemOID.trigger, trigger.oid, trigger.inheritedFrom)) }
    for case (let list, let oid, let original?) in copies {
      add(Address(list: list, oid: oid), on: Address(list: list, oid: original), .partitionPrimary)
      add(Address(list: list, oid: oid), on: whole, .partitionSecondary)
    }
  }

  private mutating func add(_ trigger: TriggerDescriptor, of relation: OID) {
    let address = Address(list: SystemOID.trigger, oid: trigger.oid)
    let referenced = trigger.constraint?.referencedTable
    add(address, on: .relation(relation), .automatic)
    add(address, onObjects: trigger.usedObjects.filter { $0 != referenced })
    for column in trigger.usedColumns { add(address, on: .relation(relation, column: column)) }
    if let referenced { add(address, on: .relation(referenced), .automatic) }
    guard let constraint = trigger.constraint else { return }
    add(.constraint(constraint.oid), on: address, .internal)
    add(.constraint(constraint.oid), on: .relation(relation), .automatic)
  }

  /// A view depends on what it reads through its rule, which has the view's OID.
  private mutating func add(_ view: ViewDescriptor) {
    add(member: .relation(view.oid), of: view.extensionOID)
    let rule = Address(list: SystemOID.rule, oid: view.oid)
    add(rule, on: .relation(view.oid), .internal)
    add(rule, on: .relation(view.oid))
    for oid in Set(view.dependencies).sorted() where oid >= 16_384 {
      let columns = view.references.filter { $0.oid == oid }.flatMap(\.usedColumns)
      if columns.isEmpty { add(rule, onObjects: [oid]) } else { add(rule, onColumns: columns, of: oid) }
    }
    for key in view.primaryKeys { add(rule, on: .constraint(key)) }
  }
}
