import FSSQLTypes

/// Marks a table that takes part in an online rewrite (Docs/Internals/Online-rewrites.md). Such a table rejects other schema changes.
package struct PendingRewrite: Codable, Sendable {
  /// Identifies the job within its database.
  package var job: OID
  /// Where the table's rows are copied. Nil if the table stores no rows, or keeps its storage.
  package var target: RewriteTarget?
  /// What the exchange makes of the table and of those below it. Nil if the table stays as it is, or if an ancestor's outcome covers it.
  package var outcome: RewriteOutcome?
  /// All tables of the job, in the order in which they are marked. Only the first of them has this list.
  package var members: [RewriteMember]?
  /// Set if the job has several tables. A transaction locks the catalog's row for this OID, which is empty, before any of them.
  package var gate: OID?
  /// True if the exchange drops the table or changes its columns or its key, so that no new object may use it. Otherwise nil.
  package var rejectsDependents: Bool?

  package init(job: OID, target: RewriteTarget? = nil) {
    self.job = job
    self.target = target
  }

  /// A mark has no user's type that its table lacks, so the catalog resolves both again when such a type changes.
  func resolvingTypes(_ find: (OID) -> UserType?) -> PendingRewrite {
    var mark = self
    mark.target = target?.resolvingTypes(find)
    if let outcome {
      mark.outcome?.successors = outcome.successors.map { $0.resolvingTypes(find) }
      mark.outcome?.targetBelow = outcome.targetBelow?.resolvingTypes(find)
    }
    return mark
  }
}

/// The new storage for the rows of one table. It is in no other descriptor, so no statement, dump or publication can name it.
///
/// Every writer of the table maintains this storage in its own transaction. Several tables can have the same destination.
package struct RewriteTarget: Codable, Sendable {
  /// One table that receives rows.
  package struct Destination: Codable, Sendable {
    /// The table as it will be after the exchange, with its columns, keys, indexes, checks, sharding and storage. It has no foreign
    /// keys, triggers, policies, publications or `partitionOf`. Its columns have the ids that they will have after the exchange.
    package var table: TableDescriptor
    /// The values of the target's `key` that the table receives. Nil if the target has no key.
    package var bound: PartitionBound<[UInt8]>?

    package init(_ table: TableDescriptor, bound: PartitionBound<[UInt8]>? = nil) {
      self.table = table
      self.bound = bound
    }
  }

  /// Computes the value of a column whose type changes. The expression is built in and immutable.
  package struct Conversion: Codable, Sendable {
    /// The name of the column.
    package var column: String
    /// Reads the columns of the source table. Its result is converted to the column's type as by an assignment.
    package var value: StoredExpression

    package init(column: String, value: StoredExpression) {
      self.column = column
      self.value = value
    }
  }

  /// Chooses among the destinations, by the columns of the converted row. Nil if there is only one.
  package var key: PartitionKey?
  /// Never empty. All have the same columns, which match those of the source by name.
  package var destinations: [Destination]
  /// The other columns keep their values.
  package var conversions: [Conversion]
  /// The name of a stored table that maps the key of each new row to the key of its source. Nil if two rows cannot get the same key.
  package var sources: String?

  package init(key: PartitionKey?, destinations: [Destination], conversions: [Conversion], sources: String?) {
    self.key = key
    self.destinations = destinations
    self.conversions = conversions
    self.sources = sources
  }

  /// The names of the stored tables that the target uses.
  package var storage: [String] {
    let tables = destinations.flatMap { [$0.table.storage] + $0.table.indexes.compactMap { $0.storage } }
    return tables + (sources.map { [$0] } ?? [])
  }

  fileprivate func resolvingTypes(_ find: (OID) -> UserType?) -> RewriteTarget {
    var target = self
    target.key = key?.mappingTypes { $0.resolved(find) }
    target.destinations = destinations.map { Destination($0.table.resolvingTypes(find), bound: $0.bound) }
    return target
  }
}
