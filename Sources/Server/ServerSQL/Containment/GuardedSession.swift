import FSAPI
import FSCFiber
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables

/// A session's handle on its node, with each call in a `CriticalSection`. A trap inside the node can leave a replica or a lock
/// table half changed, so it must end the process.
///
/// Fibers get no other handle, so a new requirement of `LocalSession` cannot be left unguarded.
final class GuardedSession: LocalSession {
  private let node: any LocalSession

  init(_ node: any LocalSession) { self.node = node }

  func start(_ request: SessionRequest) -> SessionReply? {
    CriticalSection.run {
      TrapSite.node.reach()
      return node.start(request)
    }
  }

  func cancel() {
    CriticalSection.run { node.cancel() }
  }

  func rollBack(_ slot: SessionRequest.Slot) {
    CriticalSection.run { node.rollBack(slot) }
  }

  func takeNewDirectory() -> TableDirectory? {
    CriticalSection.run { node.takeNewDirectory() }
  }

  func hasLatestDirectory() -> Bool {
    CriticalSection.run { node.hasLatestDirectory() }
  }

  func execute(_ operation: SequenceOperation, onCounter key: [UInt8]) -> SequenceValues? {
    CriticalSection.run { node.execute(operation, onCounter: key) }
  }

  func route(to table: TableID, at key: [UInt8]?) -> ShardRoute {
    CriticalSection.run { node.route(to: table, at: key) }
  }

  func isSplitAtKey(_ table: Table) -> Bool {
    CriticalSection.run { node.isSplitAtKey(table) }
  }

  // MARK: - Reads

  func takeLocalSnapshot(of tables: [TableID], in slot: SessionRequest.Slot) -> Timestamp? {
    CriticalSection.run { node.takeLocalSnapshot(of: tables, in: slot) }
  }

  func releaseSnapshot(in slot: SessionRequest.Slot) {
    CriticalSection.run { node.releaseSnapshot(in: slot) }
  }

  func get(
    _ key: UnsafeRawBufferPointer, at timestamp: Timestamp?, in slot: SessionRequest.Slot,
    visit: (UnsafeRawBufferPointer?) throws -> Void
  ) rethrows -> Bool {
    fs_critical_enter()
    defer { fs_critical_leave() }
    return try node.get(key, at: timestamp, in: slot, visit: visit)
  }

  func mayHaveWrites(in range: KeyRange, of slot: SessionRequest.Slot) -> Bool {
    CriticalSection.run { node.mayHaveWrites(in: range, of: slot) }
  }

  func committedRow(_ key: UnsafeRawBufferPointer) -> DirectRow {
    CriticalSection.run { node.committedRow(key) }
  }

  func hasRow(_ key: [UInt8], equalTo row: [UInt8]?, at timestamp: Timestamp?) -> Bool {
    CriticalSection.run { node.hasRow(key, equalTo: row, at: timestamp) }
  }

  func isUnchanged(_ tables: [TableID], during period: ClosedRange<Timestamp>) -> Bool? {
    CriticalSection.run { node.isUnchanged(tables, during: period) }
  }

  func scan(_ range: KeyRange, at timestamp: Timestamp, in slot: SessionRequest.Slot, into block: RowBlock)
    -> DirectScan
  {
    CriticalSection.run { node.scan(range, at: timestamp, in: slot, into: block) }
  }

  func readAhead(_ range: KeyRange, at timestamp: Timestamp, in slot: SessionRequest.Slot) -> Bool {
    CriticalSection.run { node.readAhead(range, at: timestamp, in: slot) }
  }

  func get(
    _ keys: RowBlock, from start: Int, at timestamp: Timestamp, in slot: SessionRequest.Slot, into block: RowBlock
  ) -> Int {
    CriticalSection.run { node.get(keys, from: start, at: timestamp, in: slot, into: block) }
  }

  // MARK: - Writes

  func beginWithoutSnapshot(in slot: SessionRequest.Slot, user: String) -> Timestamp? {
    CriticalSection.run { node.beginWithoutSnapshot(in: slot, user: user) }
  }

  func lock(_ key: [UInt8], _ lock: SessionLock, in slot: SessionRequest.Slot) -> DirectLock {
    CriticalSection.run { node.lock(key, lock, in: slot) }
  }

  func lock(_ key: [UInt8], _ mode: LockMode, expecting row: [UInt8]?, in slot: SessionRequest.Slot) -> Bool {
    CriticalSection.run { node.lock(key, mode, expecting: row, in: slot) }
  }

  func deferLocks(on rows: NewRows, in slot: SessionRequest.Slot) -> Bool {
    CriticalSection.run { node.deferLocks(on: rows, in: slot) }
  }

  func isCached(_ table: TableID) -> Bool {
    CriticalSection.run { node.isCached(table) }
  }

  func reference(_ keys: [[UInt8]], descriptor: ReferencedDescriptor, in slot: SessionRequest.Slot) -> Bool {
    CriticalSection.run { node.reference(keys, descriptor: descriptor, in: slot) }
  }

  func write(_ key: [UInt8], _ row: [UInt8]?, in slot: SessionRequest.Slot) -> Bool {
    CriticalSection.run { node.write(key, row, in: slot) }
  }

  func apply(_ call: SessionCall, in slot: SessionRequest.Slot) -> Bool {
    CriticalSection.run { node.apply(call, in: slot) }
  }

  func leadsWithoutLocks(_ table: TableID, and key: [UInt8]) -> Bool {
    CriticalSection.run { node.leadsWithoutLocks(table, and: key) }
  }
}
