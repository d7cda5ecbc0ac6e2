import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The table locks of statements that read and write rows (Docs/Internals/Locks.md). A writer's lock, `share`, keeps the table's descriptor
/// from changing. A locker of rows takes `keyShare`, which permits only additions that do not concern it, such as an index.
///
/// A lock is requested as a precondition of the statement, and fails with `StaleCatalog` unless the descriptor is the one that the
/// plan has used. The keys and the rows are remembered for later transactions, which usually lock the same tables.
///
/// A writer of a table that has left the catalog's shard locks the table's schema key instead, so that it can commit in one phase
/// (Docs/Internals/Locks.md). The first transaction takes both locks, which shows that the descriptor belongs to the schema epoch. Later
/// ones only expect that epoch, because every change of the descriptor raises it. For a table that was created in another
/// group, a read of the catalog takes the place of that first lock on the descriptor (Docs/Decisions/0205).
final class DescriptorLocks {
  private struct Epoch {
    let key: [UInt8]
    let row: [UInt8]?
    /// The strongest lock for which it confirms the descriptor. The schema changes that a weak lock admits may have been missed.
    var mode = LockMode.share
  }

  /// The lock on one key. The modes that are used here are totally ordered.
  private struct Lock {
    /// The value of `period` in which `mode` was granted.
    var grantedIn: UInt64?
    var mode = LockMode.share
    /// The mode that the next request takes.
    var pending: LockMode?

    func isHeld(_ wanted: LockMode, in period: UInt64) -> Bool { grantedIn == period && mode.covers(wanted) }

    func isRequested(_ wanted: LockMode, in period: UInt64) -> Bool {
      isHeld(wanted, in: period) || pending?.covers(wanted) == true
    }

    mutating func noteGranted(_ granted: LockMode, in period: UInt64) {
      if !isHeld(granted, in: period) { mode = granted }
      grantedIn = period
    }
  }

  private final class Descriptor {
    let oid: OID
    let key: [UInt8]
    /// The stored row, and the value of `catalogNumber` for which it was looked up.
    var row: [UInt8]?
    var catalogNumber: UInt64 = 0
    /// The schema epoch at which `row` is known to be current.
    var epoch: Epoch?
    /// The locks that have confirmed `row` and `epoch`.
    var rowLock = Lock()
    var epochLock = Lock()
    /// The value of `period` in which the schema key was locked without an expected epoch.
    var schemaKeyLockedIn: UInt64?

    init(_ oid: OID, key: [UInt8]) {
      self.oid = oid
      self.key = key
    }
  }

  /// Never iterated.
  private var descriptors = SortedMap<OID, Descriptor>()
  /// Those with a lock that the next request takes.
  private var pending: [Descriptor] = []
  private var table: CatalogTable?
  private var catalog: StoredCatalog?
  /// Increases when `catalog` changes.
  private var catalogNumber: UInt64 = 0
  /// Increases whenever locks may have been released.
  private var period: UInt64 = 0
  /// Whether a detached table has been locked in this period.
  private(set) var usesSchemaKeys = false
  private let staleCatalogs: StaleCatalogInjector?

  /// The descriptors that are remembered after their transaction.
  private static let rememberedMax = 512

  init(_ staleCatalogs: StaleCatalogInjector?) { self.staleCatalogs = staleCatalogs }

  @inline(__always) private func expected(_ row: [UInt8]?) -> [UInt8]? {
    if let staleCatalogs { staleCatalogs.expected(descriptor: row) } else { row }
  }

  /// Whether the descriptor in `catalog` remains valid for reading and locking rows.
  /// With `share`, it cannot change at all.
  func isLocked(_ oid: OID, _ mode: LockMode = .keyShare, in catalog: StoredCatalog) -> Bool {
    guard let descriptor = descriptors[oid] else { return false }
    refresh(descriptor, oid, from: catalog)
    return descriptor.rowLock.isHeld(mode, in: period) || descriptor.epochLock.isHeld(mode, in: period)
  }

  /// The tables with a lock that the next request takes, or that the last one has failed to confirm.
  var pendingTables: [OID] { pending.map(\.oid) }

  /// Returns the state key of a descriptor, or nil if the transaction has locked that key or the next request will.
  func keyToLock(_ oid: OID, in table: CatalogTable, as catalog: StoredCatalog) -> [UInt8]? {
    let descriptor = descriptor(oid, in: table, as: catalog)
    return descriptor.rowLock.isRequested(.keyShare, in: period) ? nil : descriptor.key
  }

  /// Like `keyToLock`, for a table in another group than the catalog.
  func keyToLock(_ oid: OID, bySchemaKeyOf stored: TableID, in table: CatalogTable, as catalog: StoredCatalog)
    -> [UInt8]?
  {
    let descriptor = descriptor(oid, in: table, as: catalog)
    let isRequested =
      descriptor.epochLock.isRequested(.keyShare, in: period) || descriptor.rowLock.isRequested(.keyShare, in: period)
    return isRequested ? nil : SchemaEpoch.schemaKey(of: stored)
  }

  /// Whether the next request, or one that has failed, expects a schema epoch.
  var expectsEpoch: Bool { pending.contains { $0.epochLock.pending != nil } }

  /// Locks a descriptor, or arranges for the next request to do so.
  func lock(
    _ oid: OID, _ mode: LockMode, in table: CatalogTable, as catalog: StoredCatalog, _ storage: StorageTransaction
  ) {
    #if PLANTED_BUGS
      if PlantedBug.descriptorNotLocked.isPlanted { return }
    #endif
    let descriptor = descriptor(oid, in: table, as: catalog)
    guard !descriptor.rowLock.isRequested(mode, in: period) else { return }
    if storage.lock(descriptor.key, mode, expecting: expected(descriptor.row)) {
      descriptor.rowLock.noteGranted(mode, in: period)
    } else {
      descriptor.rowLock.pending = mode
      pending.append(descriptor)
    }
  }

  /// Locks the gate of an online rewrite (Docs/Decisions/0331). It must precede the lock on any table of that rewrite, and so it is
  /// not left to the next request. It may wait, and throw `StaleCatalog`.
  @inline(never) func pass(gate: OID, in table: CatalogTable, as catalog: StoredCatalog, _ storage: StorageTransaction)
    throws
  {
    guard !isLocked(gate, in: catalog) else { return }
    lock(gate, .keyShare, in: table, as: catalog, storage)
    guard !isLocked(gate, in: catalog) else { return }
    try storage.checkPreconditions()
    settlePending(areTaken: true)
  }

  /// Like `lock`, for a table whose rows are in `stored`, which is detached or grouped. It may wait, and throw `StaleCatalog`.
  func lock(
    _ oid: OID, _ mode: LockMode, bySchemaKeyOf stored: TableID, isGrouped: Bool, in table: CatalogTable,
    as catalog: StoredCatalog, _ storage: StorageTransaction
  ) throws {
    usesSchemaKeys = true
    let descriptor = descriptor(oid, in: table, as: catalog)
    guard !descriptor.epochLock.isRequested(mode, in: period), !descriptor.rowLock.isRequested(mode, in: period) else {
      return
    }
    // A schema change locks the schema key first, so a transaction that holds only the descriptor must not wait for that key.
    if descriptor.rowLock.isRequested(.accessShare, in: period), descriptor.schemaKeyLockedIn != period {
      return lock(oid, mode, in: table, as: catalog, storage)
    }
    guard let epoch = descriptor.epoch, StateKey.table(of: epoch.key) == stored, epoch.mode.covers(mode) else {
      let key = SchemaEpoch.schemaKey(of: stored)
      let row = try storage.lock(key: key, SessionLock(mode))
      descriptor.schemaKeyLockedIn = period
      if isGrouped, try isLatest(descriptor, in: table, as: catalog, storage) {
        descriptor.epoch = Epoch(key: key, row: row, mode: mode)
        return descriptor.epochLock.noteGranted(mode, in: period)
      }
      lock(oid, mode, in: table, as: catalog, storage)
      try storage.checkPreconditions()
      // A weaker lock admits a schema change that has raised the epoch, and has yet to commit its descriptor.
      #if PLANTED_BUGS
        if PlantedBug.schemaEpochLearnedEarly.isPlanted { descriptor.epoch = Epoch(key: key, row: row) }
      #endif
      if mode.covers(.share) { descriptor.epoch = Epoch(key: key, row: row) }
      return
    }
    if storage.lock(epoch.key, mode, expecting: expected(epoch.row)) {
      descriptor.epochLock.noteGranted(mode, in: period)
    } else {
      descriptor.epochLock.pending = mode
      pending.append(descriptor)
    }
  }

  /// Whether a descriptor is the latest. Once its schema key is locked, a conflicting change has either been prepared, and then this
  /// read waits for it, or it has yet to raise the epoch, or it has lost its lock and cannot commit.
  private func isLatest(
    _ descriptor: Descriptor, in table: CatalogTable, as catalog: StoredCatalog, _ storage: StorageTransaction
  ) throws -> Bool {
    if storage.hasRow(table.key(.version), equalTo: catalog.version, .latest) { return true }
    return try storage.getLatest([descriptor.key])[0] == descriptor.row
  }

  private func descriptor(_ oid: OID, in table: CatalogTable, as catalog: StoredCatalog) -> Descriptor {
    if table != self.table {
      self.table = table
      descriptors = SortedMap()
    }
    let known = descriptors[oid]
    let descriptor = known ?? Descriptor(oid, key: table.key(.object(oid)))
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
      descriptor.rowLock = Lock()
      descriptor.epochLock = Lock()
    }
    descriptor.row = row
  }

  /// Notes that the arranged locks have been taken, or cancelled, possibly because a schema epoch has changed.
  func settlePending(areTaken: Bool) {
    guard !pending.isEmpty else { return }
    for descriptor in pending {
      if let mode = descriptor.rowLock.pending.take(), areTaken { descriptor.rowLock.noteGranted(mode, in: period) }
      guard let mode = descriptor.epochLock.pending.take() else { continue }
      if areTaken { descriptor.epochLock.noteGranted(mode, in: period) } else { descriptor.epoch = nil }
    }
    pending.recycle()
  }

  /// Makes the next lock on a descriptor compare its row again. The node's transaction keeps the lock that it has.
  func forgetRowLock(on oid: OID) { descriptors[oid]?.rowLock.grantedIn = nil }

  /// Forgets all locks, at the end of the transaction or after a rollback to a savepoint.
  func forgetLocks() {
    settlePending(areTaken: true)
    period += 1
    usesSchemaKeys = false
    if descriptors.count > Self.rememberedMax { descriptors = SortedMap() }
  }
}
