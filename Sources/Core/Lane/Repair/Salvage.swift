import DequeModule
import FSEncoding
import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// Identifies a shard's state between two commands.
package struct StatePoint: Equatable, Sendable {
  /// The last completely applied entry. `ordinal` is the number of applied commands of the next entry.
  var index: LogIndex
  var ordinal: UInt32
  var hash: UInt64

  func isBefore(_ other: StatePoint) -> Bool { (index, ordinal) < (other.index, other.ordinal) }
}

/// One attempt to rebuild a state. The result is stored like a snapshot (`IncomingSnapshot`).
final class Salvage {
  /// The first key that is not stored yet; nil when all are stored. No key sorts before the initial value.
  var next: [UInt8]? = [0]
  /// The locally unreadable range that is being requested from other replicas.
  var gap: SalvagedRange?
  /// Selects the member to request from. `isRequested` is true while its reply is outstanding.
  var donor: Int
  var isRequested = false
  /// The attempt is aborted if no part of the gap has arrived by this time.
  var abortAt = Instant.never
  /// The latest of this replica's state and the states from which ranges were copied.
  var goal: StatePoint
  /// The ranges copied from other replicas, each with the state that it came from.
  var borrowed: [(start: [UInt8], end: [UInt8], point: StatePoint)] = []
  var replay: SalvageReplay?

  init(donor: Int, own: StatePoint) { (self.donor, goal) = (donor, own) }
}

/// The replay of the log on a salvaged tree.
final class SalvageReplay {
  let machine: ShardMachine
  /// The position of the replay. The current totals are in `machine`, not here.
  var record: ReplicaRecord
  var entries: Deque<Entry> = []
  var load: LoadRequest?
  var hasMetGoal = false
  /// The next key to copy if the replay reaches the goal with the wrong hash. All readable ranges are then copied from
  /// a replica that is at the goal, starting with the idempotency records, which are usually the only difference.
  var installFrom: [UInt8]? = ShardMachine.firstRecordKey
  var installsRows = false
  var installation: RangeInstallation?

  init(_ machine: ShardMachine, _ record: ReplicaRecord) { (self.machine, self.record) = (machine, record) }

  var point: StatePoint {
    StatePoint(index: record.appliedIndex, ordinal: record.appliedOrdinal, hash: machine.totals.stateHash)
  }
}

/// Overwrites a key range of a tree with the contents that another replica has.
final class RangeInstallation {
  private let end: [UInt8]?
  private let theirKeys: Set<[UInt8]>
  /// The key from which the tree may still have entries that the other replica lacks.
  private var unseen: [UInt8]?
  private var changes: Deque<(key: [UInt8], value: [UInt8]?)>

  init(from start: [UInt8], rows: [UInt8], before end: [UInt8]?) {
    let theirs = Self.entries(rows)
    (unseen, self.end) = (start, end)
    (theirKeys, changes) = (Set(theirs.map(\.key)), Deque(theirs.map { ($0.key, $0.value) }))
  }

  /// Applies the changes. After an error, calling it again resumes where it stopped.
  func apply(on machine: ShardMachine, _ store: Store) throws(PrepareFailure) {
    while true {
      while let change = changes.first {
        try machine.install(key: change.key, value: change.value, store: store)
        changes.removeFirst()
      }
      guard let start = unseen else { return }
      do throws(PageMissing) {
        let own = try store.salvage(machine.shard, from: start, before: end, damaged: [])
        for (key, _) in Self.entries(own.rows ?? []) where !theirKeys.contains(key) { changes.append((key, nil)) }
        unseen = own.end == end ? nil : own.end
      } catch { throw .missing(error) }
    }
  }

  /// Decodes entries up to the first one that is malformed.
  private static func entries(_ rows: [UInt8]) -> [(key: [UInt8], value: [UInt8])] {
    rows.withBytes { rows in
      var (reader, entries) = (ByteReader(rows), [(key: [UInt8], value: [UInt8])]())
      while let key = try? reader.readOwned(limit: StoreLimits.keyCountMax),
        let value = try? reader.readOwned(limit: StoreLimits.valueCountMax)
      {
        entries.append((key, value))
      }
      return entries
    }
  }
}
