import FSJournal
import FSPlacement
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// Full is a state: how much room there is, what is taken while there is little, and how the node leaves that by itself.
//
//     room of a node    what it takes
//     ample             everything
//     scarce            what is in the log already, deletes, and the cluster's own work; reads in any case
//     exhausted         heartbeats and votes: no entries, and the leader sends none until it hears otherwise
//     busy              the same, but for a moment: it has room, and more to write or to apply than it may keep in memory
//
// A leader takes writes of clients while a majority, itself included, has ample room: so what it appends can be committed
// and applied. Is it alone that has none, it hands over. A node returns to ample when a reserve more is free than where it
// began to be scarce.

/// What the node remembers of it from turn to turn.
struct RoomState {
  /// Raft, the log or a checkpoint has taken a step since the last look. Turns that only read look at nothing.
  var mayHaveChanged = true
  /// The pages are short; kept until there is some more room than where that began.
  var pages: Shortage?
  var fullDisk: FullDisk?
  /// The log is kept for nobody who is away.
  var isDiskFull = false
  /// What all replicas know of it.
  var told = CapacityLevel.ample
}

/// A disk without room for more log. Segments that are used again end the want of room for a while, the disk is as full as before: so
/// it counts as full until there has been room for a minute.
struct FullDisk {
  static let endsAfter = Nanoseconds.seconds(60)
  let since: Instant
  var seenAt: Instant
}

/// Accounts for free space in the page file and the log, and decides whether a command fits.
///
/// It only computes. `SpaceManager` acts on a shortage.
///
/// Invariants:
/// - A shortage of pages is caused by the disk or by `disk-limit`, never by the log's cap.
/// - The disk counts as full only during a recorded period of failed allocations.
final class SpaceBudget {
  private let lane: Lane
  private let replicaSet: ReplicaSet

  private(set) var room = RoomState()
  /// As the driver said last.
  private var fileSystemFreeBytes = UInt64.max

  init(lane: Lane, replicaSet: ReplicaSet) {
    self.lane = lane
    self.replicaSet = replicaSet
  }

  /// Makes the end of the turn check free space and the need for a checkpoint.
  func noteChange() { room.mayHaveChanged = true }
  func clearChange() { room.mayHaveChanged = false }
  func noteFileSystem(freeBytes: UInt64) { fileSystemFreeBytes = freeBytes }

  /// Why this node wants no more writes of clients.
  var shortage: Shortage? { lane.journal.shortage ?? room.pages }

  /// A disk that is full for a moment only changes nothing: whoever is away just then would have to pay for it with a snapshot.
  func noteFullDisk() {
    if lane.journal.isDiskFull {
      room.fullDisk = FullDisk(since: room.fullDisk?.since ?? lane.now, seenAt: lane.now)
    } else if let disk = room.fullDisk, lane.now - disk.seenAt > FullDisk.endsAfter {
      room.fullDisk = nil
    }
    let hasLasted = room.fullDisk.map { $0.seenAt - $0.since >= lane.settings.limits.logKeptOnFullDisk } ?? false
    room.isDiskFull = hasLasted || lane.journal.isDiskFull && !lane.journal.hasSpaceForDeletes
  }

  /// Recomputes the level that Raft reports to leaders. Returns true if it changed.
  func updateLevel() -> Bool {
    notePages()
    let level = roomLevel
    guard level != room.told else { return false }
    room.told = level
    return true
  }

  /// One without a state has room, and should not be asked to lead.
  func roomLevel(of replica: Replica) -> CapacityLevel {
    // Little room must not hide that it has no rows: the others would give theirs up.
    if replica.isVacant || replica.checkpoints.checkpointsToKeep > 0, room.told.takesEntries { return .restoring }
    return replica.hasLostState && room.told == .ample ? .restoring : room.told
  }

  var roomLevel: CapacityLevel {
    !lane.journal.hasSpaceForEntries ? .exhausted : !lane.journal.canAppend ? .busy : shortage == nil ? .ample : .scarce
  }

  private func notePages() {
    let pages = lane.store.freeSpace
    let left = pages.total - pagesUnapplied
    if left < pages.low { room.pages = pages.isLimitedByDisk ? .disk : .pages }
    if left >= pages.high { room.pages = nil }
  }

  /// What the log holds already, and what is on its way there, will take about twice its bytes: pages are three quarters full, and rows have their overhead.
  private var pagesUnapplied: Int {
    2 * replicaSet.attention.claims.bytes / Store.pageBytes + replicaSet.attention.claims.patchedPages
  }

  // MARK: What is taken

  /// Why the command in `commands` is not proposed; nil when it is.
  func wantOfRoom(_ replica: Replica, _ patchedPages: Int) -> Problem? {
    let pages = lane.store.freeSpace
    let spoken = pagesUnapplied
    let wanted = lane.commands.pagesMax(retainingHistory: replica.machine.totals.history.isRetained) + patchedPages
    if lane.commands.addsData {
      let left = pages.total - spoken
      if left < pages.low { room.pages = pages.isLimitedByDisk ? .disk : .pages }
      if let shortage { return .diskFull(shortage, on: [lane.settings.me.node]) }
      if replica.votersRoom.isMajorityShort { return .diskFull(nil, on: replica.votersRoom.short) }
      return left - wanted < pages.lowest ? .batchTooLarge(on: lane.settings.me.node) : nil
    }
    guard lane.journal.acceptsDeletes else {
      return .diskFull(lane.journal.shortage ?? .disk, on: [lane.settings.me.node])
    }
    return pages.totalForDeletes - spoken - wanted < pages.lowest ? .batchTooLarge(on: lane.settings.me.node) : nil
  }

  /// What the patches of the command in `commands` will take: each makes a row as long as the one that it finds.
  func patchedPages(_ replica: Replica) -> Int {
    lane.commands.bytes.withBytes { replica.machine.patchedBytes(of: $0, store: lane.store) } / Store.pageBytes
  }

  /// Commands of the cluster's own that make room go on as deletes do, in smaller steps.
  func hasRoomForOwnWork(of replica: Replica) -> Bool {
    let pages = lane.store.freeSpace
    return lane.journal.acceptsDeletes && replica.apply.applyStall == nil
      && pages.totalForDeletes >= pages.lowest + CommandWriter.internalCommandPagesMax
  }

  /// It would fill the page file and never end, and no table could be written to meanwhile. For a small one room may come.
  func lacksRoom(for bytes: UInt64) -> Bool {
    let room = lane.store.freeSpace
    return bytes / UInt64(Store.pageBytes) > UInt64(max(room.high, room.total - room.high))
  }

  /// Of the pages that writes may take, by `disk-limit` and by the file system.
  var diskUse: DiskUse {
    let (pages, size) = (lane.store.statistics, UInt64(Store.pageBytes))
    let allowed = UInt64(max(0, Int(lane.store.limits.pagesMax) - pages.livePages))
    let possible = UInt64(max(0, pages.filePages - pages.livePages)) + fileSystemFreeBytes / size
    let (free, reserve) = (min(allowed, possible), UInt64(lane.store.freeSpace.high))
    return DiskUse(used: UInt64(pages.livePages) * size, free: (free - min(free, reserve)) * size)
  }

  func checkInvariants() {
    precondition(room.pages != .cap, "the log's cap causes no shortage of pages")
    precondition(!room.isDiskFull || room.fullDisk != nil, "a full disk has a recorded period")
  }
}

extension Problem {
  /// There is room, but not for what the store may need to prepare so many operations at once.
  static func batchTooLarge(on node: NodeID) -> Problem {
    Problem(
      .diskFull, "There is too little room on \(node) to prepare so many operations at once. Send smaller batches.")
  }

  /// `shortage` is known of this node; of others the cluster's status says more.
  static func diskFull(_ shortage: Shortage?, on nodes: [NodeID]) -> Problem {
    let names = nodes.map { "\($0)" }.joined(separator: " and ")
    return switch shortage {
    case .cap:
      Problem(
        .diskFull,
        "The log is full and is kept until every node has it: `fscluster status` shows which node lags. Bring it back.")
    case .disk:
      Problem(
        .diskFull, "The disk of \(names) has no room. Make room there, or delete rows: writes go on by themselves.")
    case .pages:
      Problem(
        .diskFull,
        "The data of \(names) fill what `disk-limit` leaves for them. Delete rows or drop tables, or raise the limit: writes go on by themselves."
      )
    case nil:
      Problem(
        .diskFull,
        "\(names) have no room, and the others are no majority: `fscluster status` says why. Delete rows, or make room there: writes go on by themselves."
      )
    }
  }
}
