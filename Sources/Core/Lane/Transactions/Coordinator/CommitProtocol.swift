import FSTables

/// The ways in which a transaction commits, and the choice between them. Docs/Internals/Commits.md describes each one.
///
/// `TransactionCommitter` starts with `init(for:)`. A protocol that is refused has changed nothing that a later one could not build
/// on, and the committer continues with `next(after:for:)`. Each step is more general, and `twoPhase` is never refused.
enum CommitProtocol: Equatable {
  case onePhase
  /// One phase, for a transaction that relies on leases. See `CommitDeadline`.
  case onePhaseWithDeadline
  case parallel
  case lastAgent
  case twoPhase
  /// Locks take the place of the leases on cached tables, and the transaction is then an ordinary one.
  case lockReferencesAndChooseAgain
  /// Likewise, but only two phases confirm the lock on a schema key that has no epoch, and check the lease of advisory locks.
  case lockReferencesAndTwoPhase(bySchemaKeys: Bool)

  /// Returns the cheapest protocol that may be possible.
  @inline(__always) init(for shape: CommitShape) {
    if shape.refusalOfOnePhase != nil {
      self = Self.afterOnePhase(shape)
    } else {
      self = shape.leases == .none ? .onePhase : .onePhaseWithDeadline
    }
  }

  func next(after refusal: CommitRefusal, for shape: CommitShape) -> CommitProtocol {
    switch self {
    case .onePhase, .onePhaseWithDeadline: Self.afterOnePhase(shape)
    case .lastAgent: refusal == .noLastAgent ? .parallel : .twoPhase
    case .parallel: .twoPhase
    case .twoPhase, .lockReferencesAndChooseAgain, .lockReferencesAndTwoPhase:
      preconditionFailure("this protocol is never refused")
    }
  }

  private static func afterOnePhase(_ shape: CommitShape) -> CommitProtocol {
    switch shape.leases {
    case .cachedTables: return .lockReferencesAndChooseAgain
    case .advisoryLocks: return .lockReferencesAndTwoPhase(bySchemaKeys: false)
    case .ended: return .lockReferencesAndTwoPhase(bySchemaKeys: true)
    case .none:
      guard shape.refusalOfParts == nil else { return .twoPhase }
      return shape.isLaneBusy && !shape.hasAnchor ? .lastAgent : .parallel
    }
  }
}

/// Why a protocol cannot commit a transaction.
enum CommitRefusal: Error, Equatable {
  case hasAnchor, hasNoWrites, hasStoredState, hasUnlockedReads, recordsResult
  case tooManyRows, tooManyBytes
  case severalShards, oneShard, tooManyShards, usesSystemShard
  case leaseEnded, advisoryLocksElsewhere
  case partsAreDisabled, changesSchema
  /// A search for the transaction's status may have missed the table that would be the anchor.
  case anchorIsNew
  /// No written shard fits a commit in one phase.
  case noLastAgent
  case declinedByShard(CommitDecline)
}

/// What is known about a transaction without looking at its rows. The code that builds the commands finds the other refusals.
struct CommitShape {
  enum Leases {
    case none
    /// Foreign keys were checked against cached tables, whose leases are valid.
    case cachedTables
    /// The session holds advisory locks. Any leases on cached tables are valid.
    case advisoryLocks
    /// The lease on a cached table has ended.
    case ended
  }

  var leases: Leases
  /// The rows that are written or locked, and the most that one command takes.
  var rowCount: Int
  var commandRows: Int
  var hasWrites: Bool
  var hasLocksInSeveralShards: Bool
  /// Not determined for more than `commandRows` rows.
  var hasWritesInSeveralShards: Bool
  var hasAnchor: Bool
  /// Whether a shard has, or is about to get, anything of the transaction but locks in memory.
  var hasStoredState: Bool
  var hasReadRanges: Bool
  /// Whether the commit stores an idempotency record. That contains the commit timestamp, and its anchor may still reject the commit.
  var recordsResult: Bool
  var allowsParts: Bool
  /// See `Lane.economizesOnCommits`.
  var isLaneBusy: Bool

  /// The rows of all parts, in commands. It bounds the work of a turn.
  private static var partCommandsMax: Int { 4 }

  @inline(__always) var refusalOfOnePhase: CommitRefusal? {
    if hasAnchor { return .hasAnchor }
    if !hasWrites { return .hasNoWrites }
    if hasReadRanges { return .hasUnlockedReads }
    if rowCount > commandRows { return .tooManyRows }
    if hasWritesInSeveralShards { return .severalShards }
    return leases == .ended ? .leaseEnded : nil
  }

  /// For `parallel` and `lastAgent`.
  var refusalOfParts: CommitRefusal? {
    if !hasLocksInSeveralShards { return .oneShard }
    if !allowsParts { return .partsAreDisabled }
    if recordsResult { return .recordsResult }
    if rowCount > Self.partCommandsMax * commandRows { return .tooManyRows }
    if hasStoredState { return .hasStoredState }
    return hasReadRanges ? .hasUnlockedReads : nil
  }
}

extension CommitShape {
  @inline(__always) init(of transaction: Transaction, recordsResult: Bool, _ lane: Lane) {
    let settings = lane.settings.transactions
    let count = transaction.buffer.count
    let isSpread = transaction.lockedShards.count > 1
    // A commit in one shard does not pay for the facts about parts.
    let allowsParts = isSpread && settings.allowsParallelCommits && lane.catalog.clusterVersion >= .third
    leases = transaction.leased?.kind(lane.hooks.cachedReferences) ?? .none
    rowCount = count
    commandRows = settings.commandRows
    hasWrites = transaction.buffer.writeBytes > 0
    hasLocksInSeveralShards = isSpread
    hasWritesInSeveralShards =
      transaction.lockedShards.count != 1 && count <= settings.commandRows
      && transaction.buffer.hasWritesInSeveralShards
    hasAnchor = transaction.anchor != nil
    hasStoredState =
      !transaction.participants.isEmpty || !transaction.tablesWithIntents.isEmpty || transaction.runs != nil
      || transaction.hasStoredLocks || transaction.isReplicated
    hasReadRanges = !transaction.reads.ranges.isEmpty
    self.recordsResult = recordsResult
    self.allowsParts = allowsParts
    isLaneBusy = allowsParts && lane.economizesOnCommits
  }
}
