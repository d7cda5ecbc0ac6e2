import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// `fs_busiest_tenants`: adds up the nodes' samples of partition keys for each colocation group (Docs/Decisions/0341).
///
/// A tenant is a value of a key, so a table counts only for a role that may read all its rows and columns.
enum TenantListing {
  /// A sampled partition that the role may see.
  private struct Partition {
    let relation: StoredRelation
    /// The root is the last.
    let ancestors: [TableDescriptor]
    let rootName: String
    /// Nil if the partition has shards of its own.
    let group: String?
  }

  /// The rates are calls per second.
  private struct Tenant {
    var rate = 0.0
    /// The partition with the highest rate on any node.
    var busiest: (partition: Partition, rate: Double)
  }

  private struct Group {
    var rate = 0.0
    var tenants: [Name: Tenant] = [:]

    mutating func add(_ name: String?, in partition: Partition, rate added: Double) {
      rate += added
      guard let name else { return }
      var tenant = tenants[Name(name)] ?? Tenant(busiest: (partition, added))
      tenant.rate += added
      if added > tenant.busiest.rate { tenant.busiest = (partition, added) }
      tenants[Name(name)] = tenant
    }
  }

  private static let tenantsPerGroupMax = 5

  static let table = SystemTable(
    12_106, "fs_busiest_tenants",
    "database:name colocation_group:text tenant:text calls_per_second:float8 share:float8 table_name:text "
      + "partition_name:text modulus:int4 remainder:int4 is_isolated:bool"
  ) { view in
    let groups = try groups(view)
    return groups.keys.sorted().flatMap { rows(of: groups[$0] ?? Group()) }
  }

  /// The keys are the names of groups, or of the stored tables of partitions without one.
  private static func groups(_ view: SystemView) throws -> [Name: Group] {
    let records = try ClusterReport(.tenants, view.node, view.notices).records()
    let names = StorageNames(within: view.node)
    let principal = view.access.principal(in: try view.access.policy())
    var partitions: [Name: Partition?] = [:]
    var groups: [Name: Group] = [:]
    for record in records {
      guard let storage = record.text("storage"), let calls = record.integer("calls"),
        let milliseconds = record.integer("window_ms"), milliseconds > 0
      else { continue }
      let known: Partition? =
        partitions[Name(storage)] ?? partition(storedIn: storage, for: principal, names, view.node)
      partitions.updateValue(known, forKey: Name(storage))
      guard let known else { continue }
      let rate = Double(calls) * 1_000 / Double(milliseconds)
      groups[Name(known.group ?? storage), default: Group()].add(record.text("tenant"), in: known, rate: rate)
    }
    return groups
  }

  /// Returns nil if the role must not see the keys, or if the storage is no longer that of a partition.
  private static func partition(
    storedIn storage: String, for principal: Principal, _ names: StorageNames, _ node: NodeClient
  ) -> Partition? {
    guard let relation = names.relation(storedIn: storage) else { return nil }
    let catalog = names.catalog(of: relation.database)
    let ancestors = catalog.ancestors(of: relation.table)
    guard names.isCurrent, let root = ancestors.last,
      ShardLocator(node).showsKeys(of: root, in: relation.database, to: principal)
    else { return nil }
    let isDetached = node.directory.detachedTable(named: storage) != nil
    let group = isDetached ? nil : node.directory.table(named: storage)?.description.colocation?.group
    let rootName = [catalog.schemaName(root.schema) ?? "", root.name].map(Quoting.identifier).joined(separator: ".")
    return Partition(
      relation: relation, ancestors: ancestors, rootName: rootName, group: group.map(names.name(ofGroup:)))
  }

  private static func rows(of group: Group) -> [SystemTable.Row] {
    let ranked = group.tenants.sorted { ($1.value.rate, $0.key) < ($0.value.rate, $1.key) }
    return ranked.prefix(tenantsPerGroupMax).map { (name: Name, tenant: Tenant) -> SystemTable.Row in
      let partition = tenant.busiest.partition
      let leaf = partition.relation.table
      var row: SystemTable.Row = [
        "database": .text(partition.relation.database.name), "tenant": .text(name.text),
        "colocation_group": partition.group.map { Datum.text($0) } ?? .null,
        "calls_per_second": .float(tenant.rate), "share": .float(tenant.rate / group.rate),
        "table_name": .text(partition.rootName), "partition_name": .text(partition.relation.name),
        "modulus": .null, "remainder": .null, "is_isolated": .bool(false),
      ]
      guard leaf.isGeneratedPartition else { return row }
      let highest = partition.ancestors.dropLast().last ?? leaf
      if case .hash(let modulus, let remainder)? = highest.partitionOf?.bound {
        row["modulus"] = .integer(modulus)
        row["remainder"] = .integer(remainder)
      }
      if case .list? = leaf.partitionOf?.bound { row["is_isolated"] = .bool(true) }
      return row
    }
  }
}
