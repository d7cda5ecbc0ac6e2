import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Tells from its version whether a row has been written since it was attached to a lease (Docs/Decisions/0223).
///
/// A rewrite or a restore gives the row another version than its `LeaseClaim`. But a rewrite also writes the catalog's claim on the new
/// storage, and a restore writes the lease's claim, both no earlier than the rows. Only a write makes the row newer than those two.
struct ClaimedVersions {
  enum Verdict {
    case unchanged
    case written
    /// The row has been copied, and only its values can show an earlier write.
    case copied
  }

  private let transaction: SQLTransaction
  /// The versions of the catalog's claims, by the id of their storage. Never iterated.
  private var starts: [OID: Timestamp] = [:]

  init(_ transaction: SQLTransaction) { self.transaction = transaction }

  /// The row must exist. `claimState` is the state of the key that has `claim`.
  mutating func verdict(on row: RowState, at location: RowLocation, _ claim: LeaseClaim, _ claimState: RowState) throws
    -> Verdict
  {
    if row.visibleVersion == claimState.visibleVersion { return .unchanged }
    if claim.hasKeptEtag(inStorage: LeaseClaim.storageHash(at: location)) { return .written }
    // A standby copies rows in any order, and the etags of two clusters cannot be compared.
    guard row.origin == nil, let version = row.version, let claimedAt = claimState.version, version > claimedAt else {
      return .copied
    }
    // Named storage is never the result of a rewrite.
    guard let id = location.holder.storageID else { return .written }
    guard let filledAt = try start(ofStorage: id), version > filledAt else { return .copied }
    return .written
  }

  /// Returns nil if the storage has just been replaced.
  private mutating func start(ofStorage id: OID) throws -> Timestamp? {
    if let known = starts[id] { return known }
    let key: [UInt8] = try transaction.catalogTable().key(.claim(id))
    let state: RowState = try transaction.storage.inspect([key], .latest)[0]
    guard state.row != nil, let version = state.version else { return nil }
    starts[id] = version
    return version
  }
}
