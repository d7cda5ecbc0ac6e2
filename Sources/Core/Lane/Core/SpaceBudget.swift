import FSAPI
import FSJournal
import FSPlacement
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// Running out of space is a normal state, from which a node recovers automatically. The capacity level decides what a
// node accepts:
//
//     level        what the node accepts
//     ample        everything
//     scarce       entries that are already in the log, deletes, drops, internal commands and reads
//     exhausted    heartbeats and votes; the leader sends no entries until the level changes
//     busy         as exhausted, but briefly: there is disk space, but too much in memory to write or apply
//
// A leader accepts client writes while a majority, including itself, is at `ample`, so that its entries can be
// committed and applied. If only the leader is short of space, it transfers leadership. A node returns to `ample` once
// its free space exceeds the threshold for `scarce` by a reserve.

/// The space accounting that persists between turns.
struct SpaceState {
  /// Whether Raft, the log or a checkpoint has stepped since the last check. Read-only turns skip the check.
  var mayHaveChanged = true
  /// The cause of a page shortage. It is cleared only when free space exceeds a higher threshold (hysteresis).
  var pages: Shortage?
  var fullDisk: FullDisk?
  /// Whether the disk counts as full, in which case no log is retained for unreachable followers.
  var isDiskFull = false
  /// The level that was last reported to the replicas.
  var reportedLevel = CapacityLevel.ample
}

/// A period in which the disk had no space for more log. Reusing a segment relieves the shortage only briefly, so the
/// period ends only after a minute without failures.
struct FullDisk {
  static let endsAfter = Nanoseconds.seconds(60)
  let since: Instant
  var seenAt: Instant
}

/// Accounts for free space in the page file and the log, and decides whether a command fits.
///
/// It only computes, after it has let `DiskLoan` borrow what is missing. `SpaceManager` acts on a shortage.
///
/// Invariants:
/// - A shortage of pages is caused by the disk or by `disk-limit`, never by the log's cap.
/// - The disk counts as full only during a recorded period of failed allocations.
package final class SpaceBudget {
  private let lane: Lane
  private let store: Store
  private let journal: Journal
  private let replicaSet: ReplicaSet
  private let loan: DiskLoan

  private(set) var state = SpaceState()
  /// The driver's latest measurement.
  private var fileSystemFreeBytes = UInt64.max

  package init(lane: Lane, replicaSet: ReplicaSet, loan: DiskLoan) {
    self.lane = lane
    store = lane.store
    journal = lane.journal
    self.replicaSet = replicaSet
    self.loan = loan
  }

  /// Makes the end of the turn check free space and the need for a checkpoint.
  package func noteChange() { state.mayHaveChanged = true }
  func clearChange() { state.mayHaveChanged = false }
  package func noteFileSystem(freeBytes: UInt64) { fileSystemFreeBytes = freeBytes }

  /// The reason why this node rejects client writes, if it does.
  package var shortage: Shortage? { journal.shortage ?? state.pages }

  /// Tracks how long the disk has been full. A brief shortage is ignored, because it would force a snapshot on any
  /// follower that happens to be unreachable.
  func noteFullDisk() {
    if journal.isDiskFull {
      state.fullDisk = FullDisk(since: state.fullDisk?.since ?? lane.now, seenAt: lane.now)
    } else if let disk = state.fullDisk, lane.now - disk.seenAt > FullDisk.endsAfter {
      state.fullDisk = nil
    }
    let hasLasted = state.fullDisk.map { $0.seenAt - $0.since >= lane.settings.limits.logRetentionOnFullDisk } ?? false
    state.isDiskFull = hasLasted || journal.isDiskFull && !journal.hasSpaceForDeletes
  }

  /// Recomputes the level that Raft reports to leaders. Returns true if it changed.
  func updateLevel() -> Bool {
    notePages()
    let level = capacityLevel
    guard level != state.reportedLevel else { return false }
    state.reportedLevel = level
    return true
  }

  /// Returns the level that a replica reports. A replica without state reports `.restoring`, so that it is not asked to
  /// lead.
  func capacityLevel(of replica: Replica) -> CapacityLevel {
    // Low space must not hide that this replica has no rows, or the other replicas would drop theirs.
    if replica.isPlaceholder || replica.checkpoints.checkpointsToKeep > 0, state.reportedLevel.takesEntries {
      return .restoring
    }
    if replica.apply.isFarBehind, !replica.lacksState, state.reportedLevel == .ample { return .applying }
    return replica.lacksState && state.reportedLevel == .ample ? .restoring : state.reportedLevel
  }

  var capacityLevel: CapacityLevel {
    !journal.hasSpaceForEntries ? .exhausted : !journal.canAppend ? .busy : shortage == nil ? .ample : .scarce
  }

  /// Repays what the lane no longer needs, and reads the state of the pool.
  func reviewLoan() {
    loan.review(
      unapplied: pagesUnapplied, isLogApplied: replicaSet.readySet.claims.bytes == 0,
      fileSystemPages: fileSystemPages)
    noteChange()
  }

  /// Borrows what the lane's reserves and its unapplied commands lack.
  @inline(__always) func borrowIfShort() { if loan.isBorrowing { loan.borrowIfShort(unapplied: pagesUnapplied) } }

  private func notePages() {
    borrowIfShort()
    let pages = store.freeSpace
    let left = pages.total - pagesUnapplied
    if left < pages.low { state.pages = pages.isLimitedByDisk ? .disk : .pages }
    if left >= pages.high { state.pages = nil }
  }

  /// The pages that unapplied commands will need, estimated as twice their size: pages are three quarters full, and
  /// rows have overhead.
  private var pagesUnapplied: Int {
    2 * replicaSet.readySet.claims.bytes / Store.pageBytes + replicaSet.readySet.claims.patchedPages
  }

  // MARK: Admitting commands

  /// Returns the error for the command in `Lane.commands` if there is no space for it, or nil if it can be proposed.
  func spaceProblem(_ replica: Replica, _ patchedPages: Int) -> Problem? {
    let (isRetained, isCapturing) = (
      replica.machine.totals.history.isRetained, replica.machine.totals.changes.isCapturing
    )
    let wanted = lane.commands.pagesMax(retainingHistory: isRetained, capturingChanges: isCapturing) + patchedPages
    guard loan.isBorrowing else { return spaceProblem(replica, wanted: wanted) }
    return loan.admit(commandPages: wanted, unapplied: pagesUnapplied) { spaceProblem(replica, wanted: wanted) }
  }

  @inline(__always) private func spaceProblem(_ replica: Replica, wanted: Int) -> Problem? {
    let pages = store.freeSpace
    let claimed = pagesUnapplied
    if lane.commands.addsData, !lane.commands.usesReserve {
      let left = pages.total - claimed
      if left < pages.low { state.pages = pages.isLimitedByDisk ? .disk : .pages }
      if let shortage { return .diskFull(shortage, on: [lane.settings.me.node]) }
      if replica.voterSpace.isMajorityShort { return .diskFull(nil, on: replica.voterSpace.short) }
      return left - wanted < pages.lowest ? .batchTooLarge(on: lane.settings.me.node) : nil
    }
    guard journal.acceptsDeletes else {
      return .diskFull(journal.shortage ?? .disk, on: [lane.settings.me.node])
    }
    // A command that adds data leaves enough of the reserve for those that only remove it.
    let floor = pages.lowest + (lane.commands.addsData ? CommandWriter.internalCommandPagesMax : 0)
    return pages.totalForDeletes - claimed - wanted < floor ? .batchTooLarge(on: lane.settings.me.node) : nil
  }

  /// Returns the pages that the patches in `Lane.commands` will need. Each patch writes a row as large as the existing
  /// one.
  func patchedPages(_ replica: Replica) -> Int {
    // Only the reserve for deletes is too small to absorb a wrong guess.
    let isInReserve = isShortOfPages(replica)
    return lane.commands.bytes.withBytes {
      replica.machine.patchedBytes(of: $0, assumesLargest: isInReserve, store: store)
    }
      / Store.pageBytes
  }

  /// Returns whether an internal command fits. Such commands free space in small steps, so they are admitted like
  /// deletes.
  package func hasSpaceForInternalCommands(of replica: Replica) -> Bool {
    let pages = store.freeSpace
    return journal.acceptsDeletes && replica.apply.applyStall == nil
      && pages.totalForDeletes >= pages.lowest + CommandWriter.internalCommandPagesMax
  }

  /// Returns whether this node, or a majority of the replica's voters, rejects writes for lack of pages.
  package func isShortOfPages(_ replica: Replica) -> Bool { state.pages != nil || replica.voterSpace.isMajorityShort }

  /// Whether this node rejects writes for lack of disk space.
  package var lacksDiskSpace: Bool { shortage.map { $0 != .cap } == true }

  /// Returns how many of `wanted` intents one command can resolve in the space that is left for deletes; at least one.
  func resolvableIntents(upTo wanted: Int, at replica: Replica) -> Int {
    let pagesPerIntent = prepareToCut(intents: wanted, at: replica)
    let pages = store.freeSpace
    let left =
      pages.totalForDeletes - loan.pagesLeftToOthers - pagesUnapplied - pages.lowest
      - CommandWriter.internalCommandPagesMax
    return max(1, min(wanted, left / pagesPerIntent))
  }

  /// Returns the number of rows of a transaction that one command can store in the space that is left; at least one. The result may
  /// exceed `wanted`, the number of rows that the caller has.
  func storableRows(of request: ShardRequest, wanted: Int, at replica: Replica) -> Int {
    let pagesPerIntent = prepareToCut(intents: wanted, at: replica)
    let pages = store.freeSpace
    let left =
      pages.total - loan.pagesLeftToOthers - pagesUnapplied - pages.lowest - CommandWriter.internalCommandPagesMax
      - request.byteCount / 4_096
    return max(1, left / pagesPerIntent - 1)
  }

  /// Brings the free space up to date for a command with this many intents, and returns the worst case of pages for each.
  @inline(__always) private func prepareToCut(intents: Int, at replica: Replica) -> Int {
    let captured = replica.machine.totals.changes.isCapturing ? 2 * CommandWriter.capturedRowPages : 0
    let pagesPerIntent = CommandWriter.resolvedIntentPages + captured
    if loan.isBorrowing { loan.refresh(forCommandPages: intents * pagesPerIntent, unapplied: pagesUnapplied) }
    return pagesPerIntent
  }

  /// Returns whether a snapshot of this size would fill the page file without finishing, blocking writes to all tables.
  /// A small snapshot passes, because space may become free.
  package func lacksSpace(for bytes: UInt64) -> Bool {
    let pages = store.freeSpace
    return bytes / UInt64(Store.pageBytes) > UInt64(max(pages.high, pages.total - pages.high))
  }

  /// What the lane reports to the scheduler, which combines the reports as equal parts of the node. Lanes that share their
  /// space therefore each report an equal part of the node's totals.
  package var diskUse: DiskUse {
    guard let node = loan.pooledSpace else { return DiskUse(used: diskBytes.used, free: diskBytes.free) }
    let bytesPerPage = UInt64(Store.pageBytes / node.laneCount)
    return DiskUse(
      used: UInt64(node.livePages) * bytesPerPage,
      free: UInt64(node.availablePages(onFileSystem: fileSystemPages)) * bytesPerPage)
  }

  /// The used and free space for pages together. If the lanes share their space it is the node's, so that it does not shrink
  /// as another lane fills.
  package var capacityBytes: UInt64 {
    guard let node = loan.pooledSpace else { return diskBytes.used + diskBytes.free }
    return UInt64(node.livePages + node.availablePages(onFileSystem: fileSystemPages)) * UInt64(Store.pageBytes)
  }

  /// Divides a part of `capacityBytes` among the lanes that share that space.
  func equalPart(of bytes: UInt64) -> UInt64 { bytes / UInt64(loan.pooledSpace?.laneCount ?? 1) }

  /// The pages of the file system's free space that this lane can get. The driver measures one lane's equal part.
  private var fileSystemPages: Int {
    Int(fileSystemFreeBytes / UInt64(Store.pageBytes)) * (loan.pooledSpace?.laneCount ?? 1)
  }

  /// The space of this lane's pages, and the space by which they can grow within `disk-limit` and the file system. That
  /// includes what the lane can borrow.
  package var diskBytes: (used: UInt64, free: UInt64) {
    let (pages, size) = (store.statistics, UInt64(Store.pageBytes))
    let allowed = UInt64(max(0, Int(store.quota.pagesMax) - pages.livePages))
    let possible = UInt64(max(0, pages.filePages - pages.livePages)) + UInt64(fileSystemPages)
    let (free, reserve) = (min(allowed, possible), UInt64(store.freeSpace.high))
    return (UInt64(pages.livePages) * size, (free - min(free, reserve)) * size)
  }

  package func checkInvariants() {
    precondition(state.pages != .cap, "the log's cap causes no shortage of pages")
    precondition(!state.isDiskFull || state.fullDisk != nil, "a full disk has a recorded period")
  }
}

extension Problem {
  /// The error for a batch whose worst-case page demand exceeds the free space.
  static func batchTooLarge(on node: NodeID) -> Problem {
    Problem(
      .diskFull, "Not enough free space on \(node) to prepare this many operations at once. Send smaller batches.")
  }

  /// The error for a write that is rejected for lack of space. `shortage` is nil if the shortage is on other nodes.
  static func diskFull(_ shortage: Shortage?, on nodes: [NodeID]) -> Problem {
    let names = nodes.map { "\($0)" }.joined(separator: " and ")
    return switch shortage {
    case .cap:
      Problem(
        .diskFull,
        "The log is full because a node is lagging. Run `fscluster status` to find that node, and bring it back.")
    case .disk:
      Problem(
        .diskFull, "The disk of \(names) is full. Free disk space or delete rows; writes resume automatically.")
    case .pages:
      Problem(
        .diskFull,
        "The data on \(names) has reached `disk-limit`. Delete rows, drop tables or raise the limit; "
          + "writes resume automatically."
      )
    case nil:
      Problem(
        .diskFull,
        "No free space on \(names), and the other replicas are not a majority. Run `fscluster status` for details. "
          + "Free disk space or delete rows; writes resume automatically."
      )
    }
  }
}
