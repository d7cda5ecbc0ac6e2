import FSPrimitives
import FSSchema
import FSTables

/// The direct reads of a session (Docs/Decisions/0089). They succeed only if this lane leads the shard, or for a read at a
/// snapshot if it has a follower that is complete through that timestamp (Docs/Decisions/0196).
///
/// A nil timestamp reads the latest version. A visitor gets pointers into a page, so it must neither call the node nor let the
/// session wait or leave the lane. Reads of a serializable transaction are declined, and so are gets in a table in which the
/// transaction has intents.
package protocol LocalReads: BlockReads {
  /// Returns a snapshot that has every acknowledged change to these tables, and is valid for no others. Declines with nil
  /// unless all that are not cached are in one shard.
  ///
  /// The slot holds back garbage collection for this snapshot until it takes another one or is rolled back. Meanwhile it can
  /// execute requests that only read, even if it has no transaction.
  func takeLocalSnapshot(of tables: [TableID], in slot: SessionRequest.Slot) -> Timestamp?

  /// The direct call for `SessionCall.releaseSnapshot`. It never declines.
  func releaseSnapshot(in slot: SessionRequest.Slot)

  /// Reads a row, including the transaction's own writes. Visits nil if there is no row, and returns false to decline.
  func get(
    _ key: UnsafeRawBufferPointer, at timestamp: Timestamp?, in slot: SessionRequest.Slot,
    visit: (UnsafeRawBufferPointer?) throws -> Void
  ) rethrows -> Bool

  /// Returns false if it is certain that the transaction has no write in a range, so that a direct scan misses nothing.
  func mayHaveWrites(in range: KeyRange, of slot: SessionRequest.Slot) -> Bool

  /// Reads the latest version of a row, outside any transaction.
  func committedRow(_ key: UnsafeRawBufferPointer) -> DirectRow

  /// Returns true if a catalog's version is known to have this row, from its shard or from a lease. This does not count as load.
  func hasRow(_ key: [UInt8], equalTo row: [UInt8]?, at timestamp: Timestamp?) -> Bool

  /// Like `SessionCall.checkUnchanged`, for whole tables. Declines with nil.
  func isUnchanged(_ tables: [TableID], during period: ClosedRange<Timestamp>) -> Bool?
}
