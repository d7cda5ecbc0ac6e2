import FSAdmin

/// A row of `fs_busiest_tenants`.
struct BusyTenant: Codable {
  var database: String
  /// Nil if the partition has shards of its own.
  var group: String?
  var partition: String
  var tenant: String
  /// Calls per second.
  var rate: Double
  /// The tenant's part of the sampled calls to its group, from 0 to 1.
  var share: Double
  /// The partitioned table, as SQL writes it.
  var table: String
  /// The hash partition. Nil unless the table is distributed.
  var modulus: Int?
  var remainder: Int?
  var isolated = false

  private static let query = """
    SELECT database, colocation_group AS "group", partition_name AS partition, tenant, calls_per_second AS rate, share, \
    table_name AS "table", modulus, remainder, is_isolated AS isolated FROM pg_catalog.fs_busiest_tenants ORDER BY rate DESC, tenant
    """
  private static let shownPerGroupMax = 3

  /// Returns those that the role may see, the busiest first. There are none while SQL is unavailable, or if the node is too old.
  static func all(_ cluster: Cluster) -> [BusyTenant] { (try? cluster.query(BusyTenant.self, query)) ?? [] }

  /// Whether the tenant's rows are in the shard that a list names with this group and table.
  func isIn(group listedGroup: String?, table listedTable: String) -> Bool {
    group == listedGroup && (group != nil || partition == listedTable)
  }

  var percent: Int { Int((share * 100).rounded()) }

  /// Returns a table with one line for each group, or nothing without tenants.
  static func lines(_ tenants: [BusyTenant]) -> [String] {
    guard !tenants.isEmpty else { return [] }
    let byGroup = Dictionary(grouping: tenants) { $0.group ?? $0.partition }
    let rows = byGroup.keys.sorted().map { group -> [String] in
      let shown = (byGroup[group] ?? []).prefix(shownPerGroupMax)
      let texts = shown.map { "\($0.tenant) (\($0.percent) %, \(Pretty.count(Int($0.rate.rounded())))/s)" }
      return [Pretty.printable(group), Pretty.printable(texts.joined(separator: ", "))]
    }
    return Pretty.table([["group", "busiest tenants"]] + rows, right: [])
  }
}
