import DequeModule
import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// A state between two commands.
package struct StatePoint: Equatable, Sendable {
  /// The last entry that is applied whole, and how many commands of the next one are.
  var index: LogIndex
  var ordinal: UInt32
  var hash: UInt64

  func isBefore(_ other: StatePoint) -> Bool { (index, ordinal) < (other.index, other.ordinal) }
}

/// One attempt to put a state together. It is stored as a snapshot is (`IncomingSnapshot`).
final class Salvage {
  /// All before this key is stored; nil: everything. No key of a state is less than the first one.
  var next: [UInt8]? = [0]
  /// The range that this replica cannot read, while it is asked for.
  var gap: SalvagedRange?
  /// Which of the other members is asked, and whether it has been without answering.
  var donor: Int
  var isAsked = false
  /// Unless some of the gap has come by then, nobody can read it.
  var giveUpAt = Instant.never
  /// The state of this replica, or the latest one that a range came from.
  var goal: StatePoint
  /// The ranges that others gave, and of which state.
  var borrowed: [(start: [UInt8], end: [UInt8], point: StatePoint)] = []
  var replay: SalvageReplay?

  init(donor: Int, own: StatePoint) { (self.donor, goal) = (donor, own) }
}

/// The log, applied to a tree that was put together.
final class SalvageReplay {
  let machine: ShardMachine
  /// How far, but for the totals, which the machine has.
  var record: ReplicaRecord
  var entries: Deque<Entry> = []
  var load: LoadRequest?
  var hasMetGoal = false
  /// At the goal with another hash, all that can be read is taken from whoever is there: from this key on, after what has come. First
  /// the outcomes of writes, which mostly are all that differs.
  var adoptFrom: [UInt8]? = ShardMachine.firstRecordKey
  var adoptsRows = false
  var adoption: RangeAdoption?

  init(_ machine: ShardMachine, _ record: ReplicaRecord) { (self.machine, self.record) = (machine, record) }

  var point: StatePoint {
    StatePoint(index: record.appliedIndex, ordinal: record.appliedOrdinal, hash: machine.totals.stateHash)
  }
}

/// Makes a range of a tree what it is at another replica.
final class RangeAdoption {
  private let end: [UInt8]?
  private let theirKeys: Set<[UInt8]>
  /// From this key on the tree may still have entries that the other has not.
  private var unseen: [UInt8]?
  private var changes: Deque<(key: [UInt8], value: [UInt8]?)>

  init(from start: [UInt8], rows: [UInt8], before end: [UInt8]?) {
    let theirs = Self.entries(rows)
    (unseen, self.end) = (start, end)
    (theirKeys, changes) = (Set(theirs.map(\.key)), Deque(theirs.map { ($0.key, $0.value) }))
  }

  /// Goes on where it has thrown.
  func carryOut(on machine: ShardMachine, _ store: Store) throws(PrepareFailure) {
    while true {
      while let change = changes.first {
        try machine.adopt(key: change.key, value: change.value, store: store)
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

  /// As far as they can be read.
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

extension Replica {
  var point: StatePoint { StatePoint(index: appliedIndex, ordinal: appliedOrdinal, hash: machine.totals.stateHash) }
}
