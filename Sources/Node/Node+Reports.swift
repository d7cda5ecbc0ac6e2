// Leaders tell all nodes of their shards: at once when leader or members change, once a second while there are requests, and all of them in
// turn, a few at a time, since a message may be lost. By that a node routes to shards of which it has no replica, and the scheduler decides.

import Placement
import Primitives
import Raft
import Store
import Tables

struct Reporting {
  static let interval = Nanoseconds.milliseconds(500)
  static let refreshedMax = 64
  static let earlyMax = 32_768

  /// To be told of at the end of this turn.
  var changed: [Replica] = []
  /// They have had requests lately.
  var busy: [Replica] = []
  /// Of shards that the catalog here does not have yet. Only looked up.
  var early: [ShardID: (report: ShardReport, leader: NodeID)] = [:]
  var dueAt = Instant.zero
  var measuredAt = Instant.zero
  /// Where among the replicas the next ones are refreshed.
  var position = 0
  /// This node has handed over for its slow disk, and wants nothing back until then.
  var strainedUntil = Instant.zero
  /// As the driver said last.
  var fileSystemFreeBytes = UInt64.max
}

/// What is known here of where a shard is and how it does.
struct ShardPlace {
  /// The latest one, and whose it is.
  var report: ShardReport?
  var leader: NodeID?
  /// By that, or by its founders, this node is no member.
  var isElsewhere = false

  // At its leader.
  var isChanged = false
  var isBusy = false
  /// Since the last measurement.
  var requests: UInt32 = 0
  /// Of large requests and answers: each takes about the processor time of a small request.
  var kibibytes: UInt32 = 0
  /// Both together, a second.
  var load: UInt32 = 0
  @Boxed var sample: LoadSample?

  // At the scheduler: when its last job ended, and when it was last busy.
  var jobAt = Instant.zero
  var busyAt = Instant.zero
}

extension Node {
  func noteChanged(_ replica: Replica) {
    guard !replica.place.isChanged, replica.isLeader, replica !== system else { return }
    replica.place.isChanged = true
    reporting.changed.append(replica)
  }

  /// A request has come to its leader.
  @inline(__always) func countLoad(_ replica: Replica, _ operation: Operation) {
    replica.place.requests &+= 1
    if replica.place.requests % 16 == 1 { sampleLoad(replica, operation) }
  }

  /// A command or an answer of so many bytes was made.
  @inline(__always) func countLoad(_ replica: Replica, bytes: Int) {
    guard bytes >= 1024, replica.isLeader else { return }
    replica.place.kibibytes &+= UInt32(truncatingIfNeeded: bytes >> 10)
    noteBusy(replica)
  }

  /// Its load is measured until there is none.
  func noteBusy(_ replica: Replica) {
    guard !replica.place.isBusy else { return }
    replica.place.isBusy = true
    reporting.busy.append(replica)
  }

  private func sampleLoad(_ replica: Replica, _ operation: Operation) {
    noteBusy(replica)
    guard replica.place.load >= settings.placement.splitLoad / 2, let table = replica.machine.catalog.allTables.first,
      table.description.autoSplits, !operation.isScan, case .at(let key)? = table.place(of: operation)
    else { return }
    if replica.place.sample == nil { replica.place.sample = LoadSample() }
    replica.place.sample?.add(table.splitKey(near: key))
  }

  /// At the end of a turn.
  @inline(__always) func sendReportsWhenDue() {
    if now >= reporting.dueAt || !reporting.changed.isEmpty { sendReports() }
  }

  private func sendReports() {
    if now >= reporting.dueAt {
      reporting.dueAt = now + Reporting.interval
      if now - reporting.measuredAt >= .seconds(1) { measureLoad() }
      for _ in 0..<min(replicas.count, Reporting.refreshedMax) {
        reporting.position = (reporting.position + 1) % replicas.count
        noteChanged(replicas[reporting.position])
      }
    }
    let changed = reporting.changed
    reporting.changed = []
    for replica in changed { replica.place.isChanged = false }
    let shards = changed.filter { $0.isLeader && !$0.isGone }.map(report)
    let own = NodeReport(labels: settings.labels, isStrained: isStrained, disk: diskUse, shards: shards)
    for peer in peers { send(.report(own), to: peer.node) }
    reported(own, by: settings.me.node)
  }

  var isStrained: Bool { isDraining || shortage != nil || now < reporting.strainedUntil }

  /// Of the pages that writes may take, by `disk-limit` and by the file system.
  var diskUse: DiskUse {
    let (pages, size) = (store.statistics, UInt64(Store.pageBytes))
    let allowed = UInt64(max(0, Int(store.limits.pagesMax) - pages.livePages))
    let possible = UInt64(max(0, pages.filePages - pages.livePages)) + reporting.fileSystemFreeBytes / size
    let (free, reserve) = (min(allowed, possible), UInt64(store.room.high))
    return DiskUse(used: UInt64(pages.livePages) * size, free: (free - min(free, reserve)) * size)
  }

  /// The last second counts half.
  private func measureLoad() {
    let milliseconds = UInt64((now - reporting.measuredAt).wholeMilliseconds)
    reporting.measuredAt = now
    for replica in reporting.busy {
      let work = UInt64(replica.place.requests) + UInt64(replica.place.kibibytes)
      replica.place.load = replica.place.load / 2 + UInt32(clamping: work * 1000 / milliseconds) / 2
      (replica.place.requests, replica.place.kibibytes) = (0, 0)
      noteChanged(replica)
      if replica.place.load == 0 { (replica.place.isBusy, replica.place.sample) = (false, nil) }
    }
    reporting.busy.removeAll { !$0.place.isBusy }
  }

  /// Of the shard's tree: keys and values of its rows, and of all else.
  func bytes(of replica: Replica) -> (rows: UInt64, rest: UInt64) {
    let (all, totals) = ((try? store.statistics(of: replica.shard))?.bytes ?? 0, replica.machine.totals)
    let rest = min(all, totals.history.bytes + totals.idempotency.bytes)
    return (all - rest, rest)
  }

  private func report(of replica: Replica) -> ShardReport {
    let (raft, size) = (replica.raft, bytes(of: replica))
    var report = ShardReport(
      shard: replica.shard, term: raft.term, configuration: raft.configuration,
      configurationIndex: raft.configurationIndex,
      isCommitted: raft.configurationIndex <= raft.commitIndex, bytes: size.rows,
      load: UInt64(replica.place.load), keptBytes: size.rest,
      epoch: replica.machine.span.epoch, hasHistory: replica.machine.totals.history.records > 0)
    guard !replica.hasLostState, let table = replica.machine.catalog.allTables.first, table.description.autoSplits
    else { return report }
    var key = report.bytes >= settings.placement.splitBytes ? middleKey(of: replica).map(table.splitKey) : nil
    if key == nil, report.load >= settings.placement.splitLoad, let sample = replica.place.sample, sample.isFull {
      key = sample.divider
      report.hasHotKey = key == nil
    }
    if let key, replica.machine.span.canSplit(at: key) { report.splitKey = key }
    return report
  }

  private func middleKey(of replica: Replica) -> [UInt8]? {
    do throws(PageMissing) {
      let key = try StateKey.behindRows.withBytes { (end) throws(PageMissing) in
        try store.middleKey(replica.shard, before: end)
      }
      return key.map { Array($0.dropFirst(StateKey.rowPrefixBytes)) }
    } catch {
      load(error, for: .shard(replica.shard))
      return nil
    }
  }

  // MARK: What is heard

  func reported(_ report: NodeReport, by node: NodeID) {
    if let index = peers.firstIndex(where: { $0.node == node }) {
      (peers[index].labels, peers[index].isStrained, peers[index].disk) = (
        report.labels, report.isStrained, report.disk
      )
    }
    var led: [Replica] = []
    for shard in report.shards where shard.shard != system.shard {
      if let replica = knownReplica(shard.shard) {
        if take(shard, of: replica, by: node) { led.append(replica) }
      } else if shard.shard >= system.machine.catalog.nextTable.shard {
        if reporting.early.count == Reporting.earlyMax { reporting.early = [:] }
        reporting.early[shard.shard] = (shard, node)
      }
    }
    guard !led.isEmpty, requests.count > 0 else { return }
    // After a failover there are thousands of them, and few are waited for.
    let wanted = Set(
      requests.handles { _ in true }.compactMap { requests[$0] }.map {
        if case .waitingForTable(let table) = $0.stage { table.shard } else { $0.shard }
      })
    for replica in led where wanted.contains(replica.shard) {
      tableLed(replica)
      leaderChanged(replica, to: node)
    }
  }

  /// True when it names a new leader of which Raft does not tell here.
  @discardableResult
  func take(_ report: ShardReport, of replica: Replica, by node: NodeID) -> Bool {
    let (old, leader) = (replica.place.report, replica.leader)
    if let old, old == report || (report.term, report.configurationIndex) < (old.term, old.configurationIndex) {
      return false
    }
    (replica.place.report, replica.place.leader) = (report, node)
    // One list in memory for both.
    if report.configuration == replica.raft.configuration {
      replica.place.report?.configuration = replica.raft.configuration
    }
    replica.place.isElsewhere = !report.configuration.contains(settings.me)
    if report.load >= settings.placement.busyLoad { replica.place.busyAt = now }
    // A new leader goes on from what the one before has measured.
    if node != settings.me.node { replica.place.load = UInt32(clamping: report.load) }
    jobs.hasNews = true
    guard
      old?.term != report.term || old?.configurationIndex != report.configurationIndex
        || old?.isCommitted != report.isCommitted
    else { return false }
    routesGeneration += 1
    if !jobs.progress.isEmpty { jobs.dueAt = now }
    guard replica.place.isElsewhere || replica.isVacant else { return false }
    touch(replica)
    return replica.leader == node && (leader != node || old?.term != report.term)
  }
}
