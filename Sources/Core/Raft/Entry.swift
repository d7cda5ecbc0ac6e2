// Log entries and durable state.

import FSPrimitives

/// The type of an entry's payload. The raw value is part of the disk and wire formats.
package enum EntryKind: UInt8, Sendable {
  /// The first entry of a term, or one that only advances the commit index (`Raft.proposeNoOp`). No payload.
  case noop = 0
  /// Opaque bytes for the state machine.
  case command = 1
  /// A `Configuration`, which takes effect as soon as it is appended.
  case configuration = 2
}

/// A log entry. The payload is shared by reference and never copied.
package struct Entry: Equatable, Sendable {
  package var index: LogIndex
  package var term: Term
  package var kind: EntryKind
  package var payload: [UInt8]

  package init(index: LogIndex, term: Term, kind: EntryKind, payload: [UInt8]) {
    self.index = index
    self.term = term
    self.kind = kind
    self.payload = payload
  }

  /// The entry's size for all limits, in bytes: the payload plus a fixed overhead.
  package var cost: Int { payload.count + 48 }
}

/// The state other than the log that must survive a crash.
package struct HardState: Equatable, Sendable {
  package var term: Term
  /// The candidate that this replica voted for in `term`.
  package var vote: Member?
  /// The position through which this replica had acknowledged the log before disk damage destroyed some of it. Until
  /// its log is that up to date again, it votes only for candidates whose logs are.
  package var promised: LogPosition?

  package init(term: Term = .zero, vote: Member? = nil, promised: LogPosition? = nil) {
    self.term = term
    self.vote = vote
    self.promised = promised
  }
}

/// The sequence number of a group's persist request. It restarts at 1 with each process.
package typealias PersistID = UInt64

/// A request to make hard state and entries durable. Requests must be performed in id order.
///
/// The entries are contiguous and replace any existing entries from the first one's index on. Write the fields in the
/// order declared: a later one must not survive a crash that loses an earlier one.
package struct PersistRequest: Equatable, Sendable {
  package var id: PersistID
  package var hardState: HardState?
  /// The position after which the log restarts, because the state machine holds a snapshot through it. All existing
  /// entries are discarded.
  package var installed: LogPosition?
  package var entries: [Entry]

  package init(id: PersistID, hardState: HardState?, installed: LogPosition? = nil, entries: [Entry]) {
    self.id = id
    self.hardState = hardState
    self.installed = installed
    self.entries = entries
  }
}

/// An index and a term, which together identify an entry.
package struct LogPosition: Equatable, Sendable {
  package var index: LogIndex
  package var term: Term

  package init(index: LogIndex, term: Term) {
    self.index = index
    self.term = term
  }

  /// Returns whether a log that ends here is at least as up to date as one that ends at `other`, as compared in
  /// elections.
  package func isAtLeastAsUpToDate(as other: LogPosition) -> Bool { (term, index) >= (other.term, other.index) }
}

/// The Raft metadata of a state machine snapshot.
package struct SnapshotMark: Equatable, Sendable {
  /// The last entry applied to the snapshot.
  package var position: LogPosition
  /// The configuration that was active at that entry, and its index.
  package var configurationIndex: LogIndex
  package var configuration: Configuration

  package init(position: LogPosition, configurationIndex: LogIndex, configuration: Configuration) {
    self.position = position
    self.configurationIndex = configurationIndex
    self.configuration = configuration
  }
}

/// A request to read entries that are no longer in memory, for a lagging follower. The reply is
/// `RaftEvent.entriesLoaded`.
///
/// The reply holds contiguous entries from `from` through at most `through`: as many as fit in `bytesMax`, but at least
/// one. An empty reply means that the read failed; it is retried later. `RaftEvent.entriesGone` means that the log no
/// longer has the entries.
package struct LoadRequest: Equatable, Sendable {
  package var shard: ShardID
  package var id: UInt64
  package var from: LogIndex
  package var through: LogIndex
  package var bytesMax: Int

  package init(shard: ShardID, id: UInt64, from: LogIndex, through: LogIndex, bytesMax: Int) {
    self.shard = shard
    self.id = id
    self.from = from
    self.through = through
    self.bytesMax = bytesMax
  }
}

/// The first index of a run of entries with the same term.
package struct TermStart: Equatable, Sendable {
  package var index: LogIndex
  package var term: Term

  package init(index: LogIndex, term: Term) {
    self.index = index
    self.term = term
  }
}

/// The recovered state of one group.
package struct RestoredGroup: Sendable {
  package var hardState: HardState
  /// The configuration as of `configurationIndex`, which is at most `appliedIndex`. Later entries may hold newer ones.
  package var configuration: Configuration
  package var configurationIndex: LogIndex
  /// The last entry applied to the checkpoint, and its term.
  package var appliedIndex: LogIndex
  package var appliedTerm: Term
  /// The last entry known to be committed and already applied. At least `appliedIndex`.
  package var committedIndex: LogIndex
  /// The last entry. All entries after `appliedIndex` are durable.
  package var lastIndex: LogIndex
  /// The term boundaries and the configuration entries after `appliedIndex`.
  package var terms: [TermStart]
  package var configurations: [Entry]
  /// The contiguous tail of those entries that is cached in memory.
  package var entries: [Entry]
  /// Whether the replica was just created, and so cannot have supported a lease.
  package var isNew = false
  package var capacity = CapacityLevel.ample
  /// The last position of a damaged log that continued past `appliedIndex`. None of those entries are in `entries`.
  package var lostThrough: LogPosition?
  /// The readable entries of the damaged log, sorted by index, with gaps.
  package var salvagedEntries: [Entry] = []

  package init(
    hardState: HardState, configuration: Configuration, configurationIndex: LogIndex, appliedIndex: LogIndex,
    appliedTerm: Term, committedIndex: LogIndex? = nil, lastIndex: LogIndex, terms: [TermStart],
    configurations: [Entry], entries: [Entry]
  ) {
    self.hardState = hardState
    self.configuration = configuration
    self.configurationIndex = configurationIndex
    self.appliedIndex = appliedIndex
    self.appliedTerm = appliedTerm
    self.committedIndex = committedIndex ?? appliedIndex
    self.lastIndex = lastIndex
    self.terms = terms
    self.configurations = configurations
    self.entries = entries
  }

  /// Returns whether `member` is the only voter in every configuration of the log.
  func hasOnlyVoter(_ member: Member) -> Bool {
    func isAlone(_ configuration: Configuration) -> Bool {
      configuration.voters == [member] && configuration.outgoing.isEmpty
    }
    guard isAlone(configuration) else { return false }
    return configurations.allSatisfy { (try? Configuration(decoding: $0.payload)).map(isAlone) ?? false }
  }

  /// The state of a replica that joins an existing group. It is empty and learns the membership from the leader.
  package static var joining: RestoredGroup { bootstrap(.unknown) }

  /// Returns the state of a new group on one of its initial voters. The log is empty, so the configuration has index
  /// zero.
  package static func bootstrap(_ configuration: Configuration) -> RestoredGroup {
    RestoredGroup(
      hardState: HardState(), configuration: configuration, configurationIndex: .zero, appliedIndex: .zero,
      appliedTerm: .zero, lastIndex: .zero, terms: [], configurations: [], entries: [])
  }
}
