import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// One database's definitions at the restored point, and the objects among them that the operator has asked for.
///
/// The client loads them into a stored table under their original keys: the catalog's objects, counters and allocator, the
/// access lists, as `database` the entry of the database itself, and as `implicit/NAME` the description of each implicit table.
final class BackedUpCatalog {
  private(set) var database = DatabaseDescriptor.standard
  private(set) var allocator = Allocator(token: "")
  /// The stored schemas, which include a dropped `public`.
  private(set) var schemas: [SchemaDescriptor] = []
  private(set) var objects = SortedMap<OID, any RestorableObject>()
  /// The stored values by id. Never iterated.
  private(set) var counters: [OID: [UInt8]] = [:]
  /// By table. Never iterated.
  private(set) var statistics: [OID: TableStatistics] = [:]
  private(set) var lists: [(key: String, value: AccessList)] = []
  /// The properties of the database, such as its own number of replicas.
  private(set) var properties: DatabaseProperties?
  /// The names of the database's publications, which are not restored.
  private(set) var publications: [String] = []
  /// The values of ALTER DATABASE … SET, such as `filestore.shard_by`.
  private(set) var defaults: SessionDefaults?
  /// The schema that is restored, or that has the restored table.
  private(set) var selectedSchema: SchemaDescriptor?
  /// A single table comes first.
  private(set) var selected: [any RestorableObject] = []
  /// The links of inheritance of which only one table is selected.
  private(set) var cutInheritance: [(child: TableDescriptor, parent: TableDescriptor)] = []
  /// The selected partitions whose parents are not restored.
  private(set) var detachedPartitions: [(partition: TableDescriptor, parent: TableDescriptor)] = []
  private var implicitTables: [Table] = []
  private let memory: MemoryReservation

  /// The backup does not have the ids of its tables. Those from here on give OIDs that no stored definition mentions.
  private static let firstImplicitID: UInt32 = 0x0400_0000

  /// Throws 42704 if the backup lacks the object, 53200 if the definitions do not fit in memory, and XX001.
  init(storedIn name: String, selecting source: RestoreCall.Object, _ transaction: SQLTransaction) throws {
    memory = MemoryReservation(transaction.node.memory)
    guard let table = ServiceTable(name, transaction.node) else { throw SQLError.abandonedRestore }
    var bytes = 0
    try transaction.storage.scan(table.range(""), .never) { page in
      for row in page {
        bytes += row.row.count
        let (key, value) = table.decode(row)
        try add(key, value)
      }
      try memory.resize(to: 2 * bytes)
    }
    registerImplicitTables(transaction.catalog.context)
    moveListsOfNamedStorage()
    try select(source)
    completePartitionTrees()
    cutHierarchies()
  }

  private func add(_ key: String, _ value: [UInt8]) throws {
    let parts = key.split(separator: "/")
    switch parts.first {
    case "allocator": allocator = try Allocator(json: value)
    case "counter": if let id = parts.last.flatMap({ OID($0) }) { counters[id] = value }
    case "properties": properties = try AccessPolicy.Entry(json: value).database
    case "defaults": defaults = try AccessPolicy.Entry(json: value).defaults
    case "acl": if let list = try AccessPolicy.Entry(json: value).list { lists.append((key, list)) }
    case "implicit":
      var description = try TableDescription.parse(value)
      description.id = TableID(Self.firstImplicitID + UInt32(implicitTables.count))
      implicitTables.append(Table(description))
    default:
      let entry = try CatalogEntry(json: value)
      if key == "database", case .database(let own) = entry { database = own }
      if case .schema(let schema) = entry { schemas.append(schema) }
      if case .publication(let publication) = entry { publications.append(publication.name) }
      if case .statistics(let known) = entry { statistics[known.table] = known }
      if let object = entry.restorable { objects[object.oid] = object }
    }
  }

  /// Gives the implicit tables descriptors with ordinary OIDs, and points their dependents at them.
  private func registerImplicitTables(_ context: any CatalogContext) {
    guard let first = implicitTables.first.map({ TableDescriptor.oid(ofImplicit: $0) }) else { return }
    let oids = first..<first + 3 * OID(implicitTables.count)
    let directory = TableDirectory(generation: 0, tables: implicitTables, isStandby: false)
    let implicit = CatalogSnapshot(stored: .empty, directory: directory, hidden: [], context: context)
    var all: [any RestorableObject] = implicit.tables
    all += objects.values.map { Self.rebound($0, in: implicit) }
    for var object in all {
      object.mapOIDs { oids.contains($0) ? allocator.next + ($0 - first) : $0 }
      objects[object.oid] = object
    }
    allocator.next += OID(oids.count)
  }

  private static func rebound(_ object: any RestorableObject, in implicit: CatalogSnapshot) -> any RestorableObject {
    switch object.entry {
    case .view(let view): return implicit.rebound(view)
    case .routine(let routine): return implicit.rebound(routine)
    case .table(var table):
      if let view = table.definingView { table.setQuery(from: implicit.rebound(view)) }
      return table
    default: return object
    }
  }

  /// Puts the access list of each table with named storage under the table's OID, like any other. That list has the owner.
  private func moveListsOfNamedStorage() {
    let positions = Dictionary(zip(lists.map { Name($0.key) }, 0...)) { first, _ in first }
    for case var table as TableDescriptor in objects.values where table.hasNamedStorage {
      guard let position = positions[Name(Securable(typedStorage: table.storage).key)] else { continue }
      lists[position].key = table.listKey(in: database)
      table.owner = lists[position].value.owner
      objects[table.oid] = table
    }
  }

  private func select(_ source: RestoreCall.Object) throws {
    let missing = SQLError(.undefinedObject, "the backup has no \(source.kind) \(source)")
    selected = Array(objects.values)
    guard let name = source.schema else { return }
    let candidates = schemas + [schema(.publicSchema)]
    guard let schema = candidates.first(where: { !$0.isDropped && Name($0.name) == Name(name) }) else { throw missing }
    selectedSchema = schema
    selected.removeAll { $0.schema != schema.oid }
    guard let name = source.table else { return }
    guard let table = tables.first(where: { Name($0.name) == Name(name) }) else { throw missing }
    selected.removeAll { $0.owningTable != table.oid }
    selected.insert(table, at: 0)
  }

  /// A partitioned table is restored with all its partitions, also those of other schemas. A partition whose parent is not restored
  /// is detached.
  private func completePartitionTrees() {
    var oids: [OID] = selected.map { $0.oid }
    var included = Set(oids)
    var count = 0
    while count < oids.count {
      count = oids.count
      for object in objects.values {
        guard let owner = (object as? TableDescriptor)?.partitionOf?.parent ?? object.owningTable else { continue }
        if included.contains(owner), included.insert(object.oid).inserted { oids.append(object.oid) }
      }
    }
    // A trigger's copies disappear with it, one level in each round.
    var removesTriggers = true
    while exchange(&removesTriggers, with: false) {
      let tables: [TableDescriptor] = oids.compactMap { objects[$0] as? TableDescriptor }
      var origins: Set<OID?> = [nil]
      for trigger in tables.flatMap({ $0.triggers }) { origins.insert(trigger.oid) }
      for var table in tables where !table.triggers.allSatisfy({ origins.contains($0.inheritedFrom) }) {
        table.triggers.removeAll { !origins.contains($0.inheritedFrom) }
        objects[table.oid] = table
        removesTriggers = true
      }
    }
    for oid in oids {
      guard var table = objects[oid] as? TableDescriptor, let link = table.partitionOf, !included.contains(link.parent)
      else { continue }
      if let parent = objects[link.parent] as? TableDescriptor { detachedPartitions.append((table, parent)) }
      table.removePartitionLink()
      objects[oid] = table
      for key in table.foreignKeys {
        guard var referenced = objects[key.parent] as? TableDescriptor, !referenced.referencedBy.contains(oid) else {
          continue
        }
        referenced.referencedBy.append(oid)
        objects[key.parent] = referenced
      }
    }
    // No table stands for a generated partition that is restored by itself.
    if selectedSchema != nil, let first = oids.first.flatMap({ objects[$0] as? TableDescriptor }),
      first.isGeneratedPartition, first.partitionOf == nil
    {
      for oid in oids {
        guard var table = objects[oid] as? TableDescriptor else { continue }
        table.isGeneratedPartition = false
        objects[oid] = table
      }
    }
    selected = oids.compactMap { objects[$0] }
  }

  /// A restored table keeps only the parents and children that are restored with it.
  private func cutHierarchies() {
    let included = Set(selected.map { $0.oid })
    for var table in tables where table.usesInheritance {
      for oid in table.parents where !included.contains(oid) {
        if let parent = objects[oid] as? TableDescriptor { cutInheritance.append((table, parent)) }
      }
      for oid in table.children where !included.contains(oid) {
        if let child = objects[oid] as? TableDescriptor { cutInheritance.append((child, table)) }
      }
      table.parents.removeAll { !included.contains($0) }
      table.children.removeAll { !included.contains($0) }
      table.adoptParts(missingFrom: table.parents.compactMap { objects[$0] as? TableDescriptor })
      objects[table.oid] = table
    }
    selected = selected.compactMap { objects[$0.oid] }
  }

  /// Moves the selected tables that are in the group of any schema to this one, because they are all restored into one schema.
  func replaceSchemaGroups(with group: AutomaticGroup) {
    for var table in tables where table.sharding.automaticGroup?.schemaOID != nil {
      table.sharding.automaticGroup = group
      objects[table.oid] = table
    }
    selected = selected.compactMap { objects[$0.oid] }
  }

  func schema(_ oid: OID) -> SchemaDescriptor { schemas.first { $0.oid == oid } ?? .standard }

  /// Returns a phrase such as `table public.orders`.
  func describe(_ object: any RestorableObject) -> String {
    "\(object.noun) \(Quoting.identifier(schema(object.schema).name)).\(Quoting.identifier(object.name))"
  }

  var tables: [TableDescriptor] { selected.compactMap { $0 as? TableDescriptor } }

  /// The stored tables of the selected objects, each with the name of its table or index.
  var storage: [(stored: String, name: String, sharding: Sharding)] {
    var all: [(stored: String, name: String, sharding: Sharding)] = []
    for table in tables {
      all.append((table.storage, table.name, table.shardingOfStorage))
      for index in table.indexes where index.isValid || table.isPartitioned {
        all.append((index.storage ?? "", index.name, table.shardingOfStorage.ofIndexes))
      }
    }
    return all
  }
}

extension SQLError {
  static let abandonedRestore = SQLError(
    .objectNotInPrerequisiteState, "the restore has been abandoned, or has lost its storage",
    hint: "Run the command with --abandon, and start again.")
}
