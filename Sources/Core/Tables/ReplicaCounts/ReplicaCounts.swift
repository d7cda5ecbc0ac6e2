import FSSchema

/// The numbers of replicas that the cluster's settings and its rules ask for. The most specific choice counts:
///
///     the table's rule ─► the table's description ─► the database's rule ─► the cluster setting ─► 3
///
/// Making one takes constant time, and a lookup takes O(log n).
package struct ReplicaCounts: Sendable {
  /// The number for a database without a rule.
  package let ofCluster: Int
  private let rules: SortedMap<ReplicaRule.Subject, ReplicaRule>

  package init(_ catalog: Catalog) {
    ofCluster = catalog.clusterSettings.replicas ?? Int(TableDescription.defaultReplicas)
    rules = catalog.replicaRules
  }

  /// Creates the counts of a cluster that has the default settings.
  package init(rules list: [ReplicaRule] = []) {
    var rules = SortedMap<ReplicaRule.Subject, ReplicaRule>()
    for rule in list { rules[rule.subject] = rule }
    ofCluster = Int(TableDescription.defaultReplicas)
    self.rules = rules
  }

  /// Sorted by subject. It takes O(n).
  package var allRules: [ReplicaRule] { rules.values }

  /// `group` is the colocation group of the database.
  package func count(ofDatabase group: String) -> Int { rules[.database(group)].map { Int($0.count) } ?? ofCluster }

  /// `table` has shards of its own, or is the parent of a colocation group.
  package func count(of table: TableDescription) -> Int {
    let own = rules[.table(table.name)]?.count ?? table.ownReplicas ?? ReplicaRule.inherited
    return own == ReplicaRule.inherited ? count(ofDatabase: table.databaseGroup) : Int(own)
  }

  /// Whether a stored table's description, which never changes, is not what its users should see.
  package func overrides(_ table: TableDescription) -> Bool {
    table.ownsDefaultReplicas || count(of: table) != table.replicas
  }

  /// Returns the commands that make the rules equal to `wanted`. Additions come first.
  package func commands(toReach wanted: [ReplicaRule]) -> [ReplicaRuleCommand] {
    let goal = ReplicaCounts(rules: wanted).rules
    return goal.values.filter { rules[$0.subject] != $0 }.map { ReplicaRuleCommand($0.subject, count: $0.count) }
      + rules.values.filter { goal[$0.subject] == nil }.map { ReplicaRuleCommand($0.subject, count: nil) }
  }
}

/// The number of replicas that each shard should have, if there are enough nodes (Docs/Decisions/0198).
///
/// That is its table's count, but a table is of no use without the metadata that its statements need. So a database's catalog has as
/// many replicas as the best replicated table of that database. The default database also has the list of databases, the roles and
/// the audit log. Those have as many replicas as any table in the cluster, and never fewer than three or the cluster setting.
///
/// Making one takes time in proportion to the number of tables and groups that have shards.
package struct ReplicaTargets: Sendable {
  package let counts: ReplicaCounts
  /// The number for each database's metadata, by the database's colocation group. Never iterated.
  private var ofMetadata: [String: Int] = [:]
  /// The highest number among the tables with rules in a group, by the group's parent. A table gets a rule only after it has left its
  /// group, but its copy in a restored cluster or a standby starts there again. Never iterated.
  private var ofGroups: [TableID: Int] = [:]

  package init(_ catalog: Catalog) {
    counts = ReplicaCounts(catalog)
    var highest = max(counts.ofCluster, Int(TableDescription.defaultReplicas))
    for rule in counts.allRules where rule.subject.kind == .table {
      guard let table = catalog.table(named: rule.subject.name.text)?.description,
        catalog.sharedShard(of: table.id) != nil, let parent = table.colocation?.parent
      else { continue }
      ofGroups[parent] = max(ofGroups[parent] ?? 0, counts.count(of: table))
    }
    for id in catalog.shardOwners where catalog.placement(id)?.state == .ready {
      guard let table = catalog.table(id)?.description else { continue }
      let count = max(counts.count(of: table), ofGroups[id] ?? 0)
      ofMetadata[table.databaseGroup] = max(ofMetadata[table.databaseGroup] ?? 0, count)
      highest = max(highest, count)
    }
    ofMetadata[KeyValueTable.defaultDatabase] = highest
  }

  /// Returns the number for the shards of a table, or for the shard of a group's parent.
  package func count(of table: TableDescription) -> Int {
    max(
      counts.count(of: table), ofGroups[table.id] ?? 0, table.holdsMetadata ? ofMetadata[table.databaseGroup] ?? 0 : 0)
  }
}

extension TableDescription {
  /// The colocation group of the table's database. Typed storage is in the default one.
  package var databaseGroup: String { owningDatabase ?? KeyValueTable.defaultDatabase }

  /// Whether this table's shards have a catalog, the access policy or the audit log. Those start in the group of their database.
  package var holdsMetadata: Bool { isParent ? colocation?.group == databaseGroup : KeyValueTable.isMetadata(name) }
}
