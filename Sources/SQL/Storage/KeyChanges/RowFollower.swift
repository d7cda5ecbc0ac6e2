import FSAPI
import FSSQLTypes
import FSTables

/// Finds the rows of one scan whose primary keys have changed since the statement's snapshot, at read committed.
///
/// A row leaves a key by the first change in the `KeyChangeLog` after its arrival there. The follower repeats that step until it
/// finds no change, and locks the key. It then reads the log again, because the row may have left during the wait for the lock.
///
/// Invariant: no two keys of the scan lead to the same new key. So a statement that writes a row ahead of its own scan, and
/// meets it there, does not change it twice.
package struct RowFollower {
  package enum Outcome: Equatable {
    case stayed
    /// The row has this state key, which is locked. It may have been deleted there.
    case moved(to: [UInt8])
    /// The key belongs to a row that the statement has reached in another way.
    case superseded
  }

  private struct Place {
    var key: [UInt8]
    var arrival: KeyChangeLog.Position
  }

  /// For each new key, the key under which the scan has found the row. Never iterated.
  private var origins: [[UInt8]: [UInt8]] = [:]
  private var memory: MemoryReservation?
  /// Whether any row has moved. From then on, `follow` has to see every batch, even one that seems unchanged.
  package private(set) var hasFollowed = false

  package init() {}

  /// Whether a row has been followed to this key.
  package func hasReached(_ key: [UInt8]) -> Bool { origins[key] != nil }

  /// Returns one outcome for each of the scan's `keys`, which must be locked. `lock` locks further keys. Throws 53200.
  package mutating func follow(
    _ keys: [[UInt8]], _ environment: any StorageEnvironment, lock: ([[UInt8]]) throws -> Void
  ) throws -> [Outcome] {
    let storage = environment.storage
    // A statement without a snapshot names its row by the primary key, so it cannot match another key.
    guard storage.isolation == .readCommitted, !environment.readsLatest, let snapshot = storage.statementSnapshot,
      let first = keys.first, let log = try environment.keyChangeLog(for: StateKey.table(of: first))
    else { return keys.map { _ in .stayed } }
    var places = keys.map { Place(key: $0, arrival: KeyChangeLog.Position(commit: snapshot, number: .max)) }
    var unlocked = try Self.advance(Array(keys.indices), in: &places, log)
    let moved = unlocked
    while !unlocked.isEmpty {
      var moving = unlocked
      while !moving.isEmpty {
        try environment.checkInterrupt()
        moving = try Self.advance(moving, in: &places, log)
      }
      try lock(unlocked.map { places[$0].key })
      unlocked = try Self.advance(unlocked, in: &places, log)
    }
    // Another transaction has written these keys since the snapshot, so a write of this one stems from the current statement.
    let states = try storage.inspect(moved.map { places[$0].key }, .latest)
    for (row, state) in zip(moved, states) where !state.isOwn {
      try claim(places[row].key, for: keys[row], environment)
    }
    return zip(keys, places).map { key, place -> Outcome in
      guard origins[place.key] ?? place.key == key else { return .superseded }
      return place.key == key ? .stayed : .moved(to: place.key)
    }
  }

  /// Moves each of these rows by one change, and returns those that had one.
  private static func advance(_ rows: [Int], in places: inout [Place], _ log: KeyChangeLog) throws -> [Int] {
    var advanced: [Int] = []
    for (row, changes) in try zip(rows, log.changes(from: rows.map { places[$0].key })) {
      guard let next = changes.first(where: { places[row].arrival < $0.position }) else { continue }
      places[row] = Place(key: next.new, arrival: next.position)
      advanced.append(row)
    }
    return advanced
  }

  private mutating func claim(_ key: [UInt8], for origin: [UInt8], _ environment: any StorageEnvironment) throws {
    guard origins[key] == nil else { return }
    hasFollowed = true
    if memory == nil { memory = MemoryReservation(environment.memory) }
    try memory?.add(key.count + origin.count + 128)
    origins[key] = origin
  }
}
