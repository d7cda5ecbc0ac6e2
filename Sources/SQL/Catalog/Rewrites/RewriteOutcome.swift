import FSEncoding
import FSPrimitives
import FSSQLTypes

/// What the exchange of an online rewrite makes of one table and of the partitions below it. It is complete from the start of the job,
/// so the exchange decides nothing and creates no storage.
package struct RewriteOutcome: Codable, Sendable {
  /// The descriptors that the exchange saves, parents first. Those with unknown OIDs are new partitions.
  package var successors: [TableDescriptor]
  /// The partitions that it drops.
  package var dropped: [OID]
  /// The stored tables that were created for the successors and the target. They are released if the job ends without an exchange.
  package var storage: [String]
  /// The target of the sources below the table. Nil if the table is its own source, or if those have their own outcomes.
  package var targetBelow: RewriteTarget?

  package init(successors: [TableDescriptor], dropped: [OID], storage: [String]) {
    self.successors = successors
    self.dropped = dropped
    self.storage = storage
  }
}

/// A table of an online rewrite, as the job has found it.
package struct RewriteMember: Codable, Sendable, Equatable {
  package var table: OID
  /// A hash of the properties that a mark freezes. It reveals a change between the planning and the exchange.
  package var fingerprint: UInt64

  package init(_ table: TableDescriptor) {
    var definition = table
    definition.unfrozen = .initial
    definition.rewrite = nil
    self.table = table.oid
    fingerprint = definition.json.withBytes { stableHash($0) }
  }
}
