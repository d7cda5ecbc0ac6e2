import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLTypes
import FSTables

/// The locks that a session's transaction has on the descriptors of tables.
///
/// A lock is requested as a precondition of the statement, and fails with `StaleCatalog` unless the descriptor is the one that the
/// plan has used. The keys and the rows are remembered for later transactions, which usually lock the same tables.
struct DescriptorLocks {
  private final class Descriptor {
    let key: [UInt8]
    /// The stored row, and the value of `catalogNumber` for which it was looked up.
    var row: [UInt8]?
    var catalogNumber: UInt64 = 0
    /// The value of `period` in which `row` was locked.
    var lockedIn: UInt64?

    init(key: [UInt8]) { self.key = key }
  }

  /// Never iterated.
  private var descriptors: [OID: Descriptor] = [:]
  /// Those that the next request locks.
  private var pending: [Descriptor] = []
  private var table: CatalogTable?
  private var catalog: StoredCatalog?
  /// Increases when `catalog` changes.
  private var catalogNumber: UInt64 = 0
  /// Increases whenever locks may have been released.
  private var period: UInt64 = 0

  /// The descriptors that are remembered after their transaction.
  private static let rememberedMax = 64

  /// Whether a descriptor is locked, and is the one in `catalog`.
  mutating func isLocked(_ oid: OID, in catalog: StoredCatalog) -> Bool {
    guard let descriptor = descriptors[oid], descriptor.lockedIn == period else { return false }
    refresh(descriptor, oid, from: catalog)
    return descriptor.lockedIn == period
  }

  /// Locks a descriptor, or arranges for the next request to do so.
  mutating func lock(
    _ oid: OID, _ mode: LockMode, in table: CatalogTable, as catalog: StoredCatalog, _ storage: StorageTransaction
  ) {
    #if PLANTED_BUGS
      if PlantedBug.descriptorNotLocked.isPlanted { return }
    #endif
    if table != self.table {
      self.table = table
      descriptors = [:]
    }
    let known = descriptors[oid]
    let descriptor = known ?? Descriptor(key: table.key(.object(oid)))
    if known == nil { descriptors[oid] = descriptor }
    refresh(descriptor, oid, from: catalog)
    guard mode == .update || descriptor.lockedIn != period && !pending.contains(where: { $0 === descriptor }) else {
      return
    }
    if storage.lock(descriptor.key, mode, expecting: descriptor.row) {
      descriptor.lockedIn = period
    } else {
      pending.append(descriptor)
    }
  }

  private mutating func refresh(_ descriptor: Descriptor, _ oid: OID, from catalog: StoredCatalog) {
    if catalog !== self.catalog {
      self.catalog = catalog
      catalogNumber += 1
    }
    guard descriptor.catalogNumber != catalogNumber else { return }
    descriptor.catalogNumber = catalogNumber
    let row = catalog.row(of: oid)
    if row != descriptor.row {
      descriptor.lockedIn = nil
      pending.removeAll { $0 === descriptor }
    }
    descriptor.row = row
  }

  /// Notes that the arranged locks have been taken, or that they have been given up.
  mutating func settlePending(areTaken: Bool) {
    guard !pending.isEmpty else { return }
    if areTaken { for descriptor in pending { descriptor.lockedIn = period } }
    pending = []
  }

  /// Forgets all locks, at the end of the transaction or after a rollback to a savepoint.
  mutating func forgetLocks() {
    period += 1
    settlePending(areTaken: false)
    if descriptors.count > Self.rememberedMax { descriptors = [:] }
  }
}
