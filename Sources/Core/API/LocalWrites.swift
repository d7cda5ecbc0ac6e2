import FSPrimitives
import FSSchema
import FSTables

/// The direct locks and writes of a session (Docs/Internals/Locks.md). Each call declines unless it can succeed at once, so only
/// requests wait or report errors.
package protocol LocalWrites: AnyObject {
  /// Like `SessionCall.beginWithoutSnapshot`. Declines with nil.
  func beginWithoutSnapshot(in slot: SessionRequest.Slot, user: String) -> Timestamp?

  /// Locks a row in a shard that this lane leads, and returns its latest version or the transaction's own write.
  func lock(_ key: [UInt8], _ lock: SessionLock, in slot: SessionRequest.Slot) -> DirectLock

  /// Like `lock`, if the key has this row. Returns false to decline.
  func lock(_ key: [UInt8], _ mode: LockMode, expecting row: [UInt8]?, in slot: SessionRequest.Slot) -> Bool

  /// Treats new rows as locked and free without a request, and lets the commit take their locks (Docs/Internals/Locks.md). Returns false
  /// to decline.
  func deferLocks(on rows: NewRows, in slot: SessionRequest.Slot) -> Bool

  /// Whether the lane has a copy of a table, and a valid lease on it (Docs/Internals/Leases.md).
  func isCached(_ table: TableID) -> Bool

  /// Takes the place of KEY SHARE locks on some rows of one table, at least one, and on its descriptor, which must be the latest.
  /// Returns false to decline, because the table is not cached or lacks one of the rows.
  func reference(_ keys: [[UInt8]], descriptor: ReferencedDescriptor, in slot: SessionRequest.Slot) -> Bool

  /// Buffers a write of a row that is locked for update. A nil row is a deletion. Returns false to decline, because the buffer
  /// is full or the transaction has ended.
  func write(_ key: [UInt8], _ row: [UInt8]?, in slot: SessionRequest.Slot) -> Bool

  /// Executes `savepoint`, `release`, `setCommands`, `useSnapshot` or `passFence`, or `revokeLeases` if there is no lease. Returns false
  /// to decline.
  func apply(_ call: SessionCall, in slot: SessionRequest.Slot) -> Bool

  /// Whether this lane leads one shard with a whole table and a key, in which no transaction has a lock. A write outside
  /// any transaction is then one command, and waits for nobody.
  func leadsWithoutLocks(_ table: TableID, and key: [UInt8]) -> Bool
}

/// The rows of an insert, whose keys no other transaction can create if the transaction itself has created their owners.
package struct NewRows {
  /// The state keys of the rows and of their index entries. They are locked in the mode `noKeyUpdate`.
  package let keys: [[UInt8]]
  /// The rows that they refer to. The transaction must have written all of them.
  package let parents: [[UInt8]]
  /// The positions of the parents whose keys are part of the new primary keys. Empty for generated row IDs.
  package let owners: Range<Int>
  /// A key that has yet to be locked in the mode `share`, and the row that it must have.
  package var tableLock: (key: [UInt8], row: [UInt8]?)?
  /// Set for the key of a `ChangeNote`, which is unique. It directly follows this row, which the transaction has written.
  package var neighbor: [UInt8]?

  package init(keys: [[UInt8]], parents: [[UInt8]], owners: Range<Int>) {
    self.keys = keys
    self.parents = parents
    self.owners = owners
  }
}

package enum DirectLock {
  case declined
  /// Nil if there is no row.
  case locked(row: [UInt8]?)
}

/// The descriptor of a cached table, against whose copy a foreign key has been checked.
package struct ReferencedDescriptor: Sendable {
  /// Its state key.
  package let key: [UInt8]
  /// The stored row with which the check was made.
  private let row: [UInt8]?
  private let namesSameStorage: @Sendable ([UInt8]) -> Bool

  /// `namesSameStorage` decodes a later stored row, which the node cannot do.
  package init(key: [UInt8], row: [UInt8]?, namesSameStorage: @escaping @Sendable ([UInt8]) -> Bool) {
    self.key = key
    self.row = row
    self.namesSameStorage = namesSameStorage
  }

  /// Whether the table's rows are still in the same stored table, given the descriptor's latest row. A new index or foreign key changes
  /// the descriptor, but moves no row.
  package func hasSameStorage(as latest: [UInt8]?) -> Bool { latest == row || latest.map(namesSameStorage) == true }
}
