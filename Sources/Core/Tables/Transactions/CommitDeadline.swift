import FSPrimitives
import FSSchema

/// Limits a commit in one phase that relies on a lease (Docs/Internals/Commits.md).
///
/// A commit can be delayed for any time after its coordinator has checked the lease, and applying it cannot read a clock. The limit is
/// therefore a timestamp:
///
/// - The coordinator knows a timestamp *t* that was issued before its check. The command takes effect only if its own timestamp is at
///   most *t* + `span`.
/// - A leader that ends a lease takes `span` timestamps from the oracle before relying on that. Every later timestamp is beyond the deadlines of
///   the commits that were checked under the lease.
///
/// A late command gets `CommitDecline.deadlinePassed`, and the coordinator continues without the lease.
///
/// The deadline is the version of a `RowCheck` on the schema key of table 0, which does not exist.
package enum CommitDeadline {
  /// The number of timestamps. It is a part of the protocol, so all nodes must agree on it.
  package static let span: UInt64 = 1 << 17

  private static var table: TableID { TableID(0) }

  /// Returns the check for a commit whose lease was valid after `issued` had been issued.
  package static func check(after issued: Timestamp) -> RowCheck {
    RowCheck(key: SchemaEpoch.schemaKey(of: table), version: issued + span, mode: nil)
  }

  /// Returns whether a check on a schema key is a deadline.
  static func isDeadline(_ key: UnsafeRawBufferPointer) -> Bool { StateKey.table(of: key) == table }
}
