import FSSQLCatalog
import FSSQLTypes

/// Adds the partition keys that a session uses to its node's `TenantSample`.
package struct TenantSampler {
  private let statement: StatementContext

  /// Counts a statement or call that is confined to one partition. Returns nil unless it is to be sampled.
  @inline(__always) package init?(ifDueIn statement: StatementContext) {
    guard statement.session.node.engine.tenantSampleClock.advanceAndCheckDue() else { return nil }
    self.statement = statement
  }

  /// `values` are those of the root's partition key, and select `leaf`.
  @inline(never) package func add(_ values: [Datum], of key: PartitionKey, in leaf: TableDescriptor) {
    let style = StandardStyleContext(statement)
    var texts: [String] = []
    for (value, column) in zip(values, key.columns) {
      guard !value.isNull, let text = try? TextFormat.format(value, as: column.type, style) else { return }
      texts.append(String(decoding: text.prefix(TenantSample.tenantBytesMax + 1), as: UTF8.self))
    }
    let tenant = texts.joined(separator: ", ")
    let now = statement.now
    statement.session.node.engine.monitor.tenants.withLock { $0.add(tenant, in: leaf.storage, at: now) }
  }
}
