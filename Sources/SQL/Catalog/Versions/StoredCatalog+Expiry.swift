import FSSQLTypes

extension StoredCatalog {
  /// Returns the ids of the columns by which a table's rows expire: its own, and those that the tables above a partition name.
  package func expiryColumns(of table: TableDescriptor) -> [UInt16] {
    var ids: [UInt16] = []
    for source in [table] + ancestors(of: table) {
      guard let id = table.column(matchingExpiryColumnOf: source), !ids.contains(id) else { continue }
      ids.append(id)
    }
    return ids
  }

  /// Whether one of the conversions of an online rewrite computes one of the table's `expiryColumns`.
  package func hasExpiryColumn(of table: TableDescriptor, among conversions: [RewriteTarget.Conversion]) -> Bool {
    let names: [String] = conversions.map { $0.column }
    return expiryColumns(of: table).contains { names.contains(exactly: table.column($0).name) }
  }

  /// Returns the table that has paused the expiry of a table's rows: the table itself, or one above it.
  package func tablePausingExpiry(of table: TableDescriptor) -> TableDescriptor? {
    ([table] + ancestors(of: table)).first { $0.expiryOptions.isPaused }
  }

  /// Returns the wait that counts for a table's rows, also while their expiry is paused.
  package func expiryWait(of table: TableDescriptor) -> ExpiryWait? {
    ExpiryWait.latest(of: ([table] + ancestors(of: table)).compactMap { $0.expiryOptions.wait })
  }

  /// Returns a rule for each of the table's `expiryColumns`, or none while its expiry is paused. If several levels of a partitioned
  /// table name one column, the shortest interval counts.
  package func expiryRules(of table: TableDescriptor) -> [ExpiryRule] {
    guard tablePausingExpiry(of: table) == nil else { return [] }
    let levels = [table] + ancestors(of: table)
    let wait = expiryWait(of: table)
    var rules: [ExpiryRule] = []
    for source in levels {
      guard let column = table.column(matchingExpiryColumnOf: source) else { continue }
      let seconds = source.expiryOptions.intervalSeconds ?? 0
      if let position = rules.firstIndex(where: { $0.column == column }) {
        let shortest = min(rules[position].intervalSeconds, seconds)
        rules[position].intervalSeconds = shortest
      } else {
        rules.append(ExpiryRule(column: column, intervalSeconds: seconds, wait: wait))
      }
    }
    return rules
  }

  /// The tables whose stored rows expire, each once. None of them is partitioned.
  package var expiringLeaves: [TableDescriptor] {
    var seen: Set<OID> = []
    return tablesWithExpiry.flatMap(leaves(of:)).filter { seen.insert($0.oid).inserted }
  }
}
