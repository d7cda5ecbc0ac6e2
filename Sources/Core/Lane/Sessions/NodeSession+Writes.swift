import FSAPI
import FSPrimitives
import FSSchema
import FSTables

extension NodeSession: LocalWrites {
  package func beginWithoutSnapshot(in name: SessionRequest.Slot, user: String) -> Timestamp? {
    let slot = slot(name)
    guard slot.transaction == nil, components.lane.fault == nil, !components.lane.isClosing else { return nil }
    return components.calls.beginWithoutSnapshot(in: slot, user: user)
  }

  package func lock(_ key: [UInt8], _ lock: SessionLock, in name: SessionRequest.Slot) -> DirectLock {
    guard let transaction = slot(name).transaction else { return .declined }
    return components.directWrites.lock(key, lock, in: transaction)
  }

  package func lock(_ key: [UInt8], _ mode: LockMode, expecting row: [UInt8]?, in name: SessionRequest.Slot) -> Bool {
    guard let transaction = slot(name).transaction else { return false }
    return components.directWrites.lock(key, mode, expecting: row, in: transaction)
  }

  package func deferLocks(on rows: NewRows, in name: SessionRequest.Slot) -> Bool {
    guard let transaction = slot(name).owned else { return false }
    return components.deferredLocks.add(rows, to: transaction)
  }

  package func isCached(_ table: TableID) -> Bool { components.directReads.copies.current(table) != nil }

  package func reference(_ keys: [[UInt8]], descriptor: ReferencedDescriptor, in name: SessionRequest.Slot) -> Bool {
    guard let transaction = slot(name).owned else { return false }
    return components.lane.hooks.cachedReferences.add(keys, descriptor: descriptor, to: transaction)
  }

  package func write(_ key: [UInt8], _ row: [UInt8]?, in name: SessionRequest.Slot) -> Bool {
    guard let transaction = slot(name).transaction else { return false }
    return components.directWrites.write(key, row, in: transaction)
  }

  package func apply(_ call: SessionCall, in name: SessionRequest.Slot) -> Bool {
    guard let transaction = slot(name).transaction, transaction.end == nil else { return false }
    switch call {
    case .savepoint(let savepoint): return components.coordinator.addSavepoint(savepoint, to: transaction) == nil
    case .release(let savepoint): return transaction.buffer.release(savepoint: savepoint)
    case .setCommands(let commands): transaction.buffer.setCommands(commands)
    case .passFence(let table): transaction.passFence(of: table)
    case .revokeLeases(let key): return components.directWrites.isLockedWithoutLeases(key, in: transaction)
    case .useSnapshot(let timestamp): slot(name).use(timestamp)
    default: return false
    }
    return true
  }

  package func leadsWithoutLocks(_ table: TableID, and key: [UInt8]) -> Bool {
    guard let replica = key.withBytes({ components.directReads.leader(of: $0, at: nil) }) else { return false }
    return replica.machine.ownsWhole(table) && replica.locks?.count ?? 0 == 0
  }
}
