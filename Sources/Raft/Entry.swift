// What the log holds, and what must be durable.

import Primitives

/// What an entry's payload means to Raft. The raw value stands in formats.
package enum EntryKind: UInt8, Sendable {
  /// The first entry of a term. No payload.
  case noop = 0
  /// Opaque bytes for the state machine.
  case command = 1
  /// A `Configuration`; in force from the moment it is appended.
  case configuration = 2
}

/// One position of the log. The payload is shared by reference, never copied.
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

  /// What an entry counts for in every budget, in bytes: its payload and a share for the rest.
  package var cost: Int { payload.count + 48 }
}

/// The part of a replica's state, beside the log, that must survive every crash.
package struct HardState: Equatable, Sendable {
  package var term: Term
  /// Who got this replica's vote in `term`.
  package var vote: Member?
  /// It has told others that it holds the log up to here, and a damaged disk took some of that from it. Until it has as much again it
  /// votes only for those who have.
  package var promised: LogPosition?

  package init(term: Term = .zero, vote: Member? = nil, promised: LogPosition? = nil) {
    self.term = term
    self.vote = vote
    self.promised = promised
  }
}

/// Numbers a group's persist orders: 1, 2, 3, … from each start of the process.
package typealias PersistID = UInt64

/// Makes the hard state and the entries durable, in the order of ids.
///
/// The entries are contiguous; the first one's index cuts off whatever the log held from there on. What is given must not be
/// lost where what stands behind it here survives: write it in this order.
package struct PersistOrder: Equatable, Sendable {
  package var id: PersistID
  package var hardState: HardState?
  /// The log begins anew behind this position: the state machine holds what led to it, from a snapshot. Whatever the log held
  /// is void.
  package var installed: LogPosition?
  package var entries: [Entry]

  package init(id: PersistID, hardState: HardState?, installed: LogPosition? = nil, entries: [Entry]) {
    self.id = id
    self.hardState = hardState
    self.installed = installed
    self.entries = entries
  }
}

/// An entry's place, which no two entries share.
package struct LogPosition: Equatable, Sendable {
  package var index: LogIndex
  package var term: Term

  package init(index: LogIndex, term: Term) {
    self.index = index
    self.term = term
  }

  /// A log that ends here is as good as one that ends there: who votes goes by that.
  package func isAsNew(as other: LogPosition) -> Bool { (term, index) >= (other.term, other.index) }
}

/// What a snapshot of the state machine holds, as far as it matters to the group.
package struct SnapshotMark: Equatable, Sendable {
  /// The last entry applied in it.
  package var position: LogPosition
  /// In force at that entry, and where it stands.
  package var configurationIndex: LogIndex
  package var configuration: Configuration

  package init(position: LogPosition, configurationIndex: LogIndex, configuration: Configuration) {
    self.position = position
    self.configurationIndex = configurationIndex
    self.configuration = configuration
  }
}

/// Reads entries that are no longer in memory, for a follower that lags. Answered by `RaftEvent.entriesLoaded`.
///
/// The answer starts at `from` and is contiguous: as many entries as fit into `bytesMax`, at least one, at most through
/// `through`. An empty answer says that they could not be read; it is ordered again later. `RaftEvent.entriesGone` says that
/// the log has them no more.
package struct LoadOrder: Equatable, Sendable {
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

/// From this index on, up to the next such, entries have this term.
package struct TermStart: Equatable, Sendable {
  package var index: LogIndex
  package var term: Term

  package init(index: LogIndex, term: Term) {
    self.index = index
    self.term = term
  }
}

/// What recovery found of one group.
package struct RestoredGroup: Sendable {
  package var hardState: HardState
  /// The configuration as of `configurationIndex`, at or below `appliedIndex`. Entries above may hold newer ones.
  package var configuration: Configuration
  package var configurationIndex: LogIndex
  /// What the checkpoint holds applied, and that entry's term.
  package var appliedIndex: LogIndex
  package var appliedTerm: Term
  /// Through here entries are known to be committed, and are applied already: at or above `appliedIndex`.
  package var committedIndex: LogIndex
  /// The last entry; all after `appliedIndex` are durable.
  package var lastIndex: LogIndex
  /// Where terms begin among the entries after `appliedIndex`, and those of them that are configurations.
  package var terms: [TermStart]
  package var configurations: [Entry]
  /// The last of them, contiguous: what is kept in memory.
  package var entries: [Entry]
  /// It is only now made, so it has promised nobody anything.
  package var isNew = false
  package var room = RoomLevel.ample
  /// The log is damaged: it went on behind `appliedIndex`, up to here, and nothing of that is among `entries`.
  package var lostThrough: LogPosition?
  /// What can be read of that: ascending, with gaps.
  package var remains: [Entry] = []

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

  /// No other member votes, or did when an entry of the log was written.
  func hasOnlyVoter(_ member: Member) -> Bool {
    func isAlone(_ configuration: Configuration) -> Bool {
      configuration.voters == [member] && configuration.outgoing.isEmpty
    }
    guard isAlone(configuration) else { return false }
    return configurations.allSatisfy { (try? Configuration(decoding: $0.payload)).map(isAlone) ?? false }
  }

  /// A replica that is to join a group: it has nothing, and learns from the group's leader who belongs to it.
  package static var joining: RestoredGroup { founding(.unknown) }

  /// A new group on one of its founders: an empty log, and the configuration not yet in it (index zero).
  package static func founding(_ configuration: Configuration) -> RestoredGroup {
    RestoredGroup(
      hardState: HardState(), configuration: configuration, configurationIndex: .zero, appliedIndex: .zero,
      appliedTerm: .zero, lastIndex: .zero, terms: [], configurations: [], entries: [])
  }
}
