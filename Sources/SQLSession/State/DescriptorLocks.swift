import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The locks by which a session's transaction keeps the descriptors of tables from changing.
///
/// A lock is requested as a precondition of the statement, and fails with `StaleCatalog` unless the descriptor is the one that the
/// plan has used. The keys and the rows are remembered for later transactions, which usually lock the same tables.
///
/// A writer of a table that has left the catalog's shard locks the table's schema key instead, so that it can commit in one phase
/// (Docs/Decisions/0092). The first transaction takes both locks, which shows that the descriptor belongs to the schema epoch. Later
/// ones only expect that epoch, because every change of the descriptor raises it.
final class DescriptorLocks {
  private struct Epoch {
    let key: [UInt8]
    let row: [UInt8]?
  }

  private final class Descriptor {
    let key: [UInt8]
    /// The stored row, and the value of `catalogNumber` for which it was looked up.
    var row: [UInt8]?
    var catalogNumber: UInt64 = 0
    /// The schema epoch at which `row` is known to be current.
    var epoch: Epoch?
    /// The values of `period` in which `row` and `epoch` were locked.
    var lockedIn: UInt64?
    var epochLockedIn: UInt64?

    init(key: [UInt8]) { self.key = key }
  }

  /// Never iterated.
  private var descriptors: [OID: Descriptor] = [:]
  /// Those whose rows, and those whose epochs, the next request locks.
  private var pending: [Descriptor] = []
  private var pendingEpochs: [Descriptor] = []
  private var table: CatalogTable?
  private var catalog: StoredCatalog?
  /// Increases when `catalog` changes.
  private var catalogNumber: UInt64 = 0
  /// Increases whenever locks may have been released.
  private var period: UInt64 = 0

  /// The descriptors that are remembered after their transaction.
  private static let rememberedMax = 64

  /// Whether a descriptor cannot change, and is the one in `catalog`.
  func isLocked(_ oid: OID, in catalog: StoredCatalog) -> Bool {
    guard let descriptor = descriptors[oid] else { return false }
    refresh(descriptor, oid, from: catalog)
    return descriptor.lockedIn == period || descriptor.epochLockedIn == period
  }

  /// Returns the state key of a descriptor, or nil if the transaction has locked that key or the next request will.
  func keyToLock(_ oid: OID, in table: CatalogTable, as catalog: StoredCatalog) -> [UInt8]? {
    let descriptor = descriptor(oid, in: table, as: catalog)
    return hasRequested(descriptor) ? nil : descriptor.key
  }

  /// Locks a descriptor, or arranges for the next request to do so.
  func lock(
    _ oid: OID, _ mode: LockMode, in table: CatalogTable, as catalog: StoredCatalog, _ storage: StorageTransaction
  ) {
    #if PLANTED_BUGS
      if PlantedBug.descriptorNotLocked.isPlanted { return }
    #endif
    let descriptor = descriptor(oid, in: table, as: catalog)
    guard mode == .update || !hasRequested(descriptor) else { return }
    if storage.lock(descriptor.key, mode, expecting: descriptor.row) {
      descriptor.lockedIn = period
    } else {
      pending.append(descriptor)
    }
  }

  /// Like `lock`, for a writer of a table whose rows are in the detached table `stored`. It may wait, and throw `StaleCatalog`.
  func lock(
    _ oid: OID, bySchemaKeyOf stored: TableID, in table: CatalogTable, as catalog: StoredCatalog,
    _ storage: StorageTransaction
  ) throws {
    let descriptor = descriptor(oid, in: table, as: catalog)
    // A schema change locks the schema key first, so the holder of a descriptor must not wait for that key.
    guard !hasRequested(descriptor), descriptor.epochLockedIn != period,
      !pendingEpochs.contains(where: { $0 === descriptor })
    else { return }
    guard let epoch = descriptor.epoch, StateKey.table(of: epoch.key) == stored else {
      let key = SchemaEpoch.schemaKey(of: stored)
      let row = try storage.lock(key: key, SessionLock(.share))
      lock(oid, .share, in: table, as: catalog, storage)
      try storage.checkPreconditions()
      descriptor.epoch = Epoch(key: key, row: row)
      return
    }
    if storage.lock(epoch.key, .share, expecting: epoch.row) {
      descriptor.epochLockedIn = period
    } else {
      pendingEpochs.append(descriptor)
    }
  }

  private func hasRequested(_ descriptor: Descriptor) -> Bool {
    descriptor.lockedIn == period || pending.contains { $0 === descriptor }
  }

  private func descriptor(_ oid: OID, in table: CatalogTable, as catalog: StoredCatalog) -> Descriptor {
    if table != self.table {
      self.table = table
      descriptors = [:]
    }
    let known = descriptors[oid]
    let descriptor = known ?? Descriptor(key: table.key(.object(oid)))
    if known == nil { descriptors[oid] = descriptor }
    refresh(descriptor, oid, from: catalog)
    return descriptor
  }

  private func refresh(_ descriptor: Descriptor, _ oid: OID, from catalog: StoredCatalog) {
    if catalog !== self.catalog {
      self.catalog = catalog
      catalogNumber += 1
    }
    guard descriptor.catalogNumber != catalogNumber else { return }
    descriptor.catalogNumber = catalogNumber
    let row = catalog.row(of: oid)
    if row != descriptor.row {
      descriptor.epoch = nil
      descriptor.lockedIn = nil
      descriptor.epochLockedIn = nil
      pending.removeAll { $0 === descriptor }
      pendingEpochs.removeAll { $0 === descriptor }
    }
    descriptor.row = row
  }

  /// Notes that the arranged locks have been taken, or cancelled, possibly because a schema epoch has changed.
  func settlePending(areTaken: Bool) {
    guard !pending.isEmpty || !pendingEpochs.isEmpty else { return }
    if areTaken {
      for descriptor in pending { descriptor.lockedIn = period }
      for descriptor in pendingEpochs { descriptor.epochLockedIn = period }
    } else {
      for descriptor in pendingEpochs { descriptor.epoch = nil }
    }
    pending = []
    pendingEpochs = []
  }

  /// Forgets all locks, at the end of the transaction or after a rollback to a savepoint.
  func forgetLocks() {
    settlePending(areTaken: true)
    period += 1
    if descriptors.count > Self.rememberedMax { descriptors = [:] }
  }
}
