import FSEncoding
import FSPlacement
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// Picks the table that should leave a shared shard that this node leads (Docs/Decisions/0049, 0097 and 0190).
///
/// Only a rewrite undoes a detach, which turns commits that span the table and another into two-phase commits. In SQL that is nearly
/// every commit, because each index is a table here. An SQL database therefore stays together until its shard is too large
/// to move, or until its lane is saturated by requests that another lane could serve. In any other group, a table leaves as
/// soon as it is large or busy enough to be split.
///
/// It owns `Replica.sizeSurvey`.
package final class DetachPolicy {
  private let lane: Lane
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let activity: ShardActivity
  private let peerSet: PeerSet

  /// The tables whose size is estimated for one report.
  private static let measuredMax = 32
  /// A shard that really is too large cannot wait for a retention of days.
  private static let retiredWaitMax = Nanoseconds.seconds(3_600)

  package init(lane: Lane, pageLoader: PageLoader, spaceBudget: SpaceBudget, activity: ShardActivity, peerSet: PeerSet)
  {
    self.lane = lane
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.activity = activity
    self.peerSet = peerSet
  }

  /// Returns a table that is too large or too busy for the shard of `parent`. `bytes` is the size of all the shard's rows.
  func tableToDetach(from replica: Replica, of parent: Table, bytes: UInt64) -> TableID? {
    let isDatabase = parent.description.isInSQLDatabase
    let busy: Table? =
      isDatabase ? saturatingTable(of: replica, in: parent) : busyTable(of: replica, load: replica.place.load)
    if let busy { return busy.id }
    // The rows of a dropped table count until they are purged, and must not make a database lose another table.
    let isLarge =
      isDatabase
      ? bytes >= lane.settings.placement.splitBytes && bytes >= databaseBytesMax
        && replica.machine.catalog.dropping.isEmpty
      : bytes >= lane.settings.placement.splitBytes
    guard isLarge else {
      replica.sizeSurvey = nil
      return nil
    }
    let table = largestTable(of: replica)
    guard isDatabase, lane.settings.placement.databaseBytesMax == nil else { return table }
    guard let survey = replica.sizeSurvey, lane.now - survey.begunAt >= oversizedFor else {
      return nil
    }
    return table
  }

  // MARK: - Load

  private func busyTable(of replica: Replica, load: UInt32) -> Table? {
    guard let prefix = replica.place.sample?.busiestKey(load: UInt64(load), loadMin: lane.settings.placement.splitLoad),
      let table = replica.machine.catalog.table(StateKey.table(of: prefix)), table.description.autoSplits
    else { return nil }
    return table
  }

  /// Only requests from other lanes count. The lane's own sessions would cost it more if their rows were elsewhere.
  ///
  /// A further group of a database stays whole unless it causes most of the lane's load. Otherwise moving whole groups relieves the lane,
  /// and their transactions still commit in one shard (Docs/Decisions/0204).
  private func saturatingTable(of replica: Replica, in parent: Table) -> Table? {
    guard activity.utilization.isSaturated(for: lane.settings.placement.saturatedFor, at: lane.now),
      parent.description.holdsMetadata || activity.hasMostLoad(replica),
      replica.place.remoteLoad >= replica.place.load / 2, canAnotherLaneLead(replica),
      let table = busyTable(of: replica, load: replica.place.remoteLoad), !KeyValueTable.isMetadata(table.name)
    else { return nil }
    return table
  }

  /// Load moves to another voter by a leadership transfer, and to another lane of this node by a move.
  private func canAnotherLaneLead(_ replica: Replica) -> Bool {
    let voters = replica.raft.configuration.voters.map(\.node)
    return peerSet.peers.contains { peer in
      peer.hasSpareCapacity && !peer.isDegraded && peerSet.isHeard(peer.node)
        && (voters.contains(peer.node) || peer.node.host == lane.settings.me.node.host)
    }
  }

  // MARK: - Size

  /// The disk space for pages: the node's if its lanes share it, and otherwise this lane's.
  var spaceBytes: UInt64 { spaceBudget.capacityBytes }

  /// The size of the rows at which an SQL database loses its largest table.
  package var databaseBytesMax: UInt64 { lane.settings.placement.databaseBytes(smallestNodeBytes: smallestNodeBytes) }

  /// Retired storage counts with a database's rows until it expires, and must not make the database lose a table.
  private var oversizedFor: Nanoseconds {
    let settings = lane.settings
    guard settings.retiredTablesMax > 0, lane.catalog.clusterVersion >= .fourth else {
      return settings.placement.oversizedFor
    }
    return settings.placement.oversizedFor + min(settings.historyRetention, Self.retiredWaitMax)
  }

  /// Any responsive node may have to take the shard. A node's space is the most that one of its lanes has reported.
  private var smallestNodeBytes: UInt64 {
    var hosts = [lane.settings.me.node.host]
    var sizes = [spaceBytes]
    for peer in peerSet.peers {
      guard let bytes = peer.spaceBytes, peerSet.isHeard(peer.node) else { continue }
      if let index = hosts.firstIndex(of: peer.node.host) {
        sizes[index] = max(sizes[index], bytes)
      } else if lane.system.raft.configuration.membership(of: peer.node.host) != nil {
        hosts.append(peer.node.host)
        sizes.append(bytes)
      }
    }
    return sizes.min() ?? spaceBytes
  }

  /// Continues the survey. Returns its result once it is complete, if that table is large enough to be split.
  private func largestTable(of replica: Replica) -> TableID? {
    let catalog = replica.machine.catalog
    var survey = SizeSurvey(term: replica.raft.term, begunAt: lane.now)
    if let earlier = replica.sizeSurvey, earlier.term == survey.term { survey = earlier }
    for table in catalog.tableIndex.tables(from: survey.next, limit: Self.measuredMax - survey.unmeasured.count) {
      if table.description.autoSplits, !table.description.isParent { survey.unmeasured.append(table.id) }
      survey.next = TableID(table.id.rawValue + 1)
    }
    measure(&survey, in: replica.shard)
    replica.sizeSurvey = survey
    guard survey.unmeasured.isEmpty, catalog.tableIndex.tables(from: survey.next, limit: 1).isEmpty else { return nil }
    guard let largest = survey.largest, largest.bytes >= lane.settings.placement.splitBytes,
      catalog.table(largest.table) != nil
    else {
      replica.sizeSurvey = nil
      return nil
    }
    return largest.table
  }

  private func measure(_ survey: inout SizeSurvey, in shard: ShardID) {
    var waitingForPages: [TableID] = []
    for table in survey.unmeasured {
      do throws(PageMissing) {
        let bytes = try estimatedBytes(of: table, in: shard)
        if bytes > survey.largest?.bytes ?? 0 { survey.largest = (table, bytes) }
      } catch {
        pageLoader.load(error, for: .shard(shard))
        waitingForPages.append(table)
      }
    }
    survey.unmeasured = waitingForPages
  }

  private func estimatedBytes(of table: TableID, in shard: ShardID) throws(PageMissing) -> UInt64 {
    try withBytes(StateKey.rowPrefix(table), StateKey.rowsEnd(of: table)) { (from, to) throws(PageMissing) in
      try lane.store.estimatedBytes(shard, from: from, to: to)
    }
  }
}
