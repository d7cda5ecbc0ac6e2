import Primitives
import Store

// Moments that are kept on request. The history goes from its oldest end, so the oldest pin holds all that came after it; it
// ends when it is released or its time has passed on the shard's clock, whatever became of who asked for it.
//
// A moment is pinned for all tables: the system's shard has the list, each `advance` tells the others of the oldest. Before one
// is pinned all shards *hold* for a while, since none of them may keep anything yet.

extension ShardMachine {
  /// Pins the moment of this very command. From here on versions are kept, if they were not.
  func pin(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> Reply {
    guard catalog.isOfSystem, let keep = number(&reader, as: UInt32.self), let owner = owner(&reader), reader.isAtEnd,
      (1...TableLimits.pinMillisecondsMax).contains(keep)
    else { return .malformed }
    guard catalog.pins.count < TableLimits.pinsMax else { return .tooManyPins }
    let clock = room.staging.history.clock
    let pin = SnapshotPin(version: version, owner: owner, since: clock, until: clock + UInt64(keep))
    keepVersions(true, from: version)
    try stagePut(SystemTables.snapshots, pin.key, pin.row, version, store)
    room.staging.catalogChanges.append(.pinned(pin))
    return .pinned(pin)
  }

  private func owner(_ reader: inout ByteReader) -> String? {
    do throws(DecodeError) {
      let owner = try reader.readText(limit: TableLimits.pinOwnerBytesMax)
      return owner.isEmpty ? nil : owner
    } catch { return nil }
  }

  /// Sets a new expiry time, counted from now. The snapshot's version, owner and age stay the same.
  func renew(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> Reply {
    guard let snapshot = number(&reader, as: UInt64.self), let keep = number(&reader, as: UInt32.self), reader.isAtEnd,
      (1...TableLimits.pinMillisecondsMax).contains(keep)
    else { return .malformed }
    guard var pin = catalog.pin(Timestamp(snapshot)) else { return .pinNotFound }
    pin.until = room.staging.history.clock + UInt64(keep)
    try stagePut(SystemTables.snapshots, pin.key, pin.row, version, store)
    room.staging.catalogChanges.append(.pinned(pin))
    return .renewed
  }

  func release(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> Reply {
    guard let number = number(&reader, as: UInt64.self), reader.isAtEnd else { return .malformed }
    guard let pin = catalog.pin(Timestamp(number)) else { return .pinNotFound }
    try release(pin, version, store)
    return .released
  }

  private func release(_ pin: SnapshotPin, _ version: Timestamp, _ store: Store) throws(PrepareFailure) {
    try stageDelete(SystemTables.snapshots, pin.key, version, store)
    room.staging.catalogChanges.append(.released(pin.version))
  }

  func hold(_ reader: inout ByteReader, _ version: Timestamp) -> Reply {
    guard let time = number(&reader, as: UInt32.self), reader.isAtEnd, time <= TableLimits.holdMillisecondsMax else {
      return .malformed
    }
    guard time > 0 else {
      room.staging.history.heldUntil = 0
      return .held
    }
    room.staging.history.heldUntil = max(room.staging.history.heldUntil, room.staging.history.clock + UInt64(time))
    keepVersions(true, from: version)
    return .held
  }

  /// The shard's clock has moved: pins go whose time has passed, and versions are kept as long as somebody wants them. Returns the
  /// oldest moment that is still pinned, here or as it was told.
  func settlePins(
    keeping isWanted: Bool, _ told: Timestamp?, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> Timestamp? {
    let clock = room.staging.history.clock
    let oldest = catalog.pins.first { $0.until > clock }?.version ?? told
    keepVersions(isWanted || oldest != nil || room.staging.history.isHeld, from: version)
    for pin in catalog.pins where pin.until <= clock { try release(pin, version, store) }
    return oldest
  }

  private func keepVersions(_ isKept: Bool, from version: Timestamp) {
    if isKept, !room.staging.history.isKept { room.staging.history.horizon = version }
    room.staging.history.isKept = isKept
  }
}
