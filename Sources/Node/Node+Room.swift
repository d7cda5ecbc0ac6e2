import Journal
import Primitives
import Raft
import Store
import Tables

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
  var told = RoomLevel.ample
  /// When the logs of all replicas are looked at again, for what may go.
  var lookAtLogsAt = Instant.zero
}

/// What a shard's leader knows of the room of its voters.
struct VotersRoom {
  /// When it looks again: at once when one of them says that it has little, otherwise not in each turn.
  var lookAt = Instant.zero
  /// Who has no ample room, and whether a majority has.
  var short: [NodeID] = []
  var hasMajority = true
  /// Voters that said so keep a majority from having room. A new leader that has not heard from them yet knows of no shortage.
  var isMajorityShort: Bool { !hasMajority && !short.isEmpty }
  /// When leadership may be offered again.
  var handOverAt = Instant.zero
}

/// A disk without room for more log. Segments that are used again end the want of room for a while, the disk is as full as before: so
/// it counts as full until there has been room for a minute.
struct FullDisk {
  static let endsAfter = Nanoseconds.seconds(60)
  let since: Instant
  var seenAt: Instant
}

extension Node {
  /// Why this node wants no more writes of clients.
  package var shortage: Shortage? { journal.shortage ?? room.pages }

  /// At the end of a turn: room is made ahead, and it is seen who has some.
  func lookAtRoom() {
    guard room.mayHaveChanged || isApplyStalled else { return }
    room.mayHaveChanged = false
    if !isClosing { resizeStore() }
    if journal.isDiskFull || room.fullDisk != nil { noteFullDisk() }
    noteRoom()
    watchReads()
    forEachTouched { replica in
      watchDisk(replica)
      if now >= replica.votersRoom.lookAt || shortage != nil || !replica.votersRoom.short.isEmpty {
        noteVotersRoom(replica)
      }
    }
  }

  /// A log that is kept no longer than for those who follow: what each shard needs of it changes with them.
  func lookAtLogs() {
    guard room.isDiskFull || journal.isLonger(than: settings.limits.logKeptBytesMax), now >= room.lookAtLogsAt else {
      return
    }
    room.lookAtLogsAt = now + Self.logsInterval
    for replica in replicas { tellLogHeld(replica) }
  }

  /// A disk that is full for a moment only changes nothing: whoever is away just then would have to pay for it with a snapshot.
  private func noteFullDisk() {
    if journal.isDiskFull {
      room.fullDisk = FullDisk(since: room.fullDisk?.since ?? now, seenAt: now)
    } else if let disk = room.fullDisk, now - disk.seenAt > FullDisk.endsAfter {
      room.fullDisk = nil
    }
    let hasLasted = room.fullDisk.map { $0.seenAt - $0.since >= settings.limits.logKeptOnFullDisk } ?? false
    room.isDiskFull = hasLasted || journal.isDiskFull && !journal.hasRoomForDeletes
  }

  private static let logsInterval = Nanoseconds.milliseconds(10)
  private static let votersInterval = Nanoseconds.milliseconds(250)

  /// Looks again how much room there is, and tells Raft, which tells the leader.
  func noteRoom() {
    notePages()
    let level = roomLevel
    guard level != room.told else { return }
    room.told = level
    for replica in replicas { tellRoom(to: replica) }
  }

  func tellRoom(to replica: Replica) {
    if roomLevel(of: replica) != replica.raft.room { stepRaft(replica, .roomChanged(roomLevel(of: replica))) }
  }

  /// One without a state has room, and should not be asked to lead.
  func roomLevel(of replica: Replica) -> RoomLevel {
    // Little room must not hide that it has no rows: the others would give theirs up.
    if replica.isVacant || replica.checkpointsToKeep > 0, room.told.takesEntries { return .restoring }
    return replica.hasLostState && room.told == .ample ? .restoring : room.told
  }

  var roomLevel: RoomLevel {
    !journal.hasRoomForEntries ? .exhausted : !journal.canAppend ? .busy : shortage == nil ? .ample : .scarce
  }

  private func notePages() {
    let pages = store.room
    let left = pages.total - pagesUnapplied
    if left < pages.low { room.pages = pages.isRefusedByDisk ? .disk : .pages }
    if left >= pages.high { room.pages = nil }
  }

  /// What the log holds already, and what is on its way there, will take about twice its bytes: pages are three quarters full, and rows have their overhead.
  private var pagesUnapplied: Int {
    2 * attention.claims.bytes / Store.pageBytes + attention.claims.patchedPages
  }

  // MARK: The leader

  /// Who of the voters has room.
  private func noteVotersRoom(_ replica: Replica) {
    replica.votersRoom.lookAt = now + Self.votersInterval
    replica.votersRoom.short.removeAll(keepingCapacity: true)
    replica.votersRoom.hasMajority = true
    guard replica.isLeader else { return }
    var ample = 0
    if shortage == nil { ample += 1 } else { replica.votersRoom.short.append(settings.me.node) }
    replica.raft.forEachVoterHeard { member, level in
      if level.isEnough { ample += 1 } else { replica.votersRoom.short.append(member.node) }
    }
    let quorum = replica.raft.configuration.voters.count / 2 + 1
    replica.votersRoom.hasMajority = ample >= quorum
    if shortage != nil, ample >= quorum { offerLeadership(replica, because: .noRoom) }
  }

  /// The others go on without this node.
  func offerLeadership(_ replica: Replica, because reason: HandOverReason, among wanted: [Member]? = nil) {
    guard now >= replica.votersRoom.handOverAt, !replica.raft.isTransferring, !isDraining else { return }
    let voters = replica.raft.configuration.voters.filter { wanted?.contains($0) ?? true }
    let others = replica.raft.followers.filter {
      let hasRoom = reason == .lostState ? $0.room.takesEntries && $0.room != .restoring : $0.room == .ample
      let (node, needs) = ($0.member.node, replica.sending.needs)
      return voters.contains($0.member) && hasRoom && isLinkOpen(node) && !needs.contains { $0.node == node }
    }
    guard let target = others.max(by: { $0.match < $1.match }) else { return }
    replica.votersRoom.handOverAt = now + .seconds(1)
    if reason == .slowDisk { reporting.strainedUntil = now + .seconds(60) }
    effects.notices.append(.handsOver(replica.shard, to: target.member.node, reason))
    stepRaft(replica, .transferRequested(target.member))
  }

  // MARK: What is taken

  /// Why the command in `commands` is not proposed; nil when it is.
  func wantOfRoom(_ replica: Replica, _ patchedPages: Int) -> Problem? {
    let pages = store.room
    let spoken = pagesUnapplied
    let wanted = commands.pagesMax(keepingHistory: replica.machine.totals.history.isKept) + patchedPages
    if commands.takesIn {
      let left = pages.total - spoken
      if left < pages.low { room.pages = pages.isRefusedByDisk ? .disk : .pages }
      if let shortage { return .diskFull(shortage, on: [settings.me.node]) }
      if replica.votersRoom.isMajorityShort { return .diskFull(nil, on: replica.votersRoom.short) }
      return left - wanted < pages.lowest ? .batchTooLarge(on: settings.me.node) : nil
    }
    guard journal.takesDeletes else { return .diskFull(journal.shortage ?? .disk, on: [settings.me.node]) }
    return pages.totalForDeletes - spoken - wanted < pages.lowest ? .batchTooLarge(on: settings.me.node) : nil
  }

  /// What the patches of the command in `commands` will take: each makes a row as long as the one that it finds.
  func patchedPages(_ replica: Replica) -> Int {
    commands.bytes.withBytes { replica.machine.patchedBytes(of: $0, store: store) } / Store.pageBytes
  }

  /// Commands of the cluster's own that make room go on as deletes do, in smaller steps.
  func hasRoomForOwnWork(of replica: Replica) -> Bool {
    let pages = store.room
    return journal.takesDeletes && replica.applyStall == nil
      && pages.totalForDeletes >= pages.lowest + CommandWriter.pagesOfOwnMax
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
