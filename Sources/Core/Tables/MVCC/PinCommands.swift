import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The commands of pinned snapshots. They own the list of pins, and decide whether the shard retains history.
///
/// History is collected from its oldest end, so the oldest pin also protects everything after it. A pin ends when it
/// is released or when it expires on the shard's clock, even if its owner has crashed.
///
/// A pin covers all tables. The system shard stores the list, and each `advance` command carries the oldest pin to the
/// other shards. Those shards may not be retaining history yet, so all of them are put on *hold* before a snapshot is
/// pinned.
struct PinCommands {
  let area: StagingArea

  private var systemRows: SystemRows { SystemRows(area: area) }

  /// Pins this command's timestamp or an earlier one, and starts retaining versions if necessary. An existing pin is only prolonged.
  func pin(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard area.catalog.isSystemCatalog, let ttl = try? reader.read(UInt32.self), let owner = owner(&reader),
      let snapshot = snapshot(&reader, version), (1...TableLimits.pinMillisecondsMax).contains(ttl)
    else { return .malformed }
    let existing = area.catalog.pin(snapshot)
    guard existing != nil || area.catalog.pins.count < TableLimits.pinsMax else { return .tooManyPins }
    let clock = area.history.clock
    var pin = existing ?? SnapshotPin(version: snapshot, owner: owner, since: clock, until: clock)
    pin.until = max(pin.until, clock + UInt64(ttl))
    setRetention(true, from: version)
    try systemRows.stagePut(SystemTables.snapshots, pin.key, pin.row, version)
    area.stage(.pinned(pin))
    return .pinned(pin)
  }

  /// Reads the end of a pin command. Returns nil if it is malformed.
  private func snapshot(_ reader: inout ByteReader, _ version: Timestamp) -> Timestamp? {
    guard !reader.isAtEnd else { return version }
    guard area.catalog.clusterVersion >= .fourth, let number = try? reader.read(UInt64.self), reader.isAtEnd,
      number > 0, number < version.rawValue
    else { return nil }
    return Timestamp(number)
  }

  private func owner(_ reader: inout ByteReader) -> String? {
    do throws(DecodeError) {
      let owner = try reader.readText(limit: TableLimits.pinOwnerBytesMax)
      return owner.isEmpty ? nil : owner
    } catch { return nil }
  }

  /// Sets a new expiry time, counted from now. The snapshot's version, owner and age stay the same.
  func renew(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let snapshot = try? reader.read(UInt64.self), let ttl = try? reader.read(UInt32.self), reader.isAtEnd,
      (1...TableLimits.pinMillisecondsMax).contains(ttl)
    else { return .malformed }
    guard var pin = area.catalog.pin(Timestamp(snapshot)) else { return .pinNotFound }
    pin.until = area.history.clock + UInt64(ttl)
    try systemRows.stagePut(SystemTables.snapshots, pin.key, pin.row, version)
    area.stage(.pinned(pin))
    return .renewed
  }

  func release(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let number = try? reader.read(UInt64.self), reader.isAtEnd else { return .malformed }
    guard let pin = area.catalog.pin(Timestamp(number)) else { return .pinNotFound }
    try release(pin, version)
    return .released
  }

  private func release(_ pin: SnapshotPin, _ version: Timestamp) throws(PrepareFailure) {
    try systemRows.stageDelete(SystemTables.snapshots, pin.key, version)
    area.stage(.released(pin.version))
  }

  func hold(_ reader: inout ByteReader, _ version: Timestamp) -> CommandResult {
    guard let time = try? reader.read(UInt32.self), reader.isAtEnd, time <= TableLimits.holdMillisecondsMax else {
      return .malformed
    }
    guard time > 0 else {
      area.history.heldUntil = 0
      return .held
    }
    area.history.heldUntil = max(area.history.heldUntil, area.history.clock + UInt64(time))
    setRetention(true, from: version)
    return .held
  }

  /// Removes expired pins after the clock has advanced, and turns retention on or off as needed. Returns the oldest
  /// timestamp that is still pinned, either here or, by the system shard or a transaction, elsewhere (`remotePin`).
  func expirePins(
    retaining isWanted: Bool, _ remotePin: Timestamp?, _ version: Timestamp
  ) throws(PrepareFailure) -> Timestamp? {
    let clock = area.history.clock
    let oldest = [area.catalog.pins.first { $0.until > clock }?.version, remotePin].compactMap { $0 }.min()
    setRetention(isWanted || oldest != nil || area.history.isHeld, from: version)
    for pin in area.catalog.pins where pin.until <= clock { try release(pin, version) }
    return oldest
  }

  private func setRetention(_ isRetained: Bool, from version: Timestamp) {
    if isRetained, !area.history.isRetained { area.history.horizon = version }
    area.history.isRetained = isRetained
  }
}
