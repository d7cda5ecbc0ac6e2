import FSAPI
import FSPlacement
import FSPrimitives
import FSSchema
import FSTables

/// This node's knowledge of a shard's placement and load.
package struct ShardPlace {
  /// The latest report, and the leader that sent it.
  package var report: ShardReport?
  package var leader: NodeID?
  /// Whether this node is not a member, according to that report or to the shard's initial voters.
  package var isElsewhere = false

  // Used on the shard's leader.
  var isChanged = false
  var isBusy = false
  /// Requests since the last measurement.
  var requests: UInt32 = 0
  /// The size of large requests and replies. One KiB costs about as much CPU time as a small request.
  var kibibytes: UInt32 = 0
  /// Requests plus KiB, per second.
  package var load: UInt32 = 0
  /// The part of `requests` that other lanes have sent, and its rate per second.
  var remoteRequests: UInt32 = 0
  package var remoteLoad: UInt32 = 0
  /// In an SQL database, only requests from other lanes are sampled.
  @Boxed package var sample: LoadSample?
  /// Until when the shard is reported as having a long transaction.
  package var longTransactionUntil = Instant.zero

  // Used by the scheduler: when the shard's last job ended, when the shard was last busy, and when it last became busy.
  package var jobAt = Instant.zero
  package var busyAt = Instant.zero
  package var busySince = Instant.zero
}

/// Measures the load of the shards that this node leads, and lists the shards that need a new report.
///
/// Invariants:
/// - A replica is in the changed or busy list only while its flag for that list is set.
/// - The system shard is never reported.
package final class ShardActivity {
  private let lane: Lane
  private let loadSampleMask: UInt32

  /// The replicas to report at the end of this turn.
  private var changed: [Replica] = []
  /// The replicas with recent requests.
  private var busy: [Replica] = []
  private var measuredAt = Instant.zero
  private var keySampler = KeySampler()
  package private(set) var utilization = LaneUtilization()
  private var countsLoad = true

  package init(lane: Lane) {
    precondition(lane.settings.placement.loadSamplePeriod.nonzeroBitCount == 1, "the period is a power of two")
    self.lane = lane
    loadSampleMask = lane.settings.placement.loadSamplePeriod - 1
  }

  package func noteChanged(_ replica: Replica) {
    guard !replica.place.isChanged, replica.isLeader, replica !== lane.system else { return }
    replica.place.isChanged = true
    changed.append(replica)
  }

  /// Lets every load fall to zero. For tests.
  package func stopCountingLoad() { countsLoad = false }

  package func noteUtilization(percent: Int) { utilization.add(percent: percent, at: lane.now) }

  /// Counts a request on the shard's leader. It `isRemote` if another lane has sent it.
  @inline(__always) package func countLoad(_ replica: Replica, _ operation: Operation, isRemote: Bool = false) {
    let isSampled = replica.place.requests & loadSampleMask == 0
    replica.place.requests &+= 1
    if isRemote { replica.place.remoteRequests &+= 1 }
    if isSampled { sampleLoad(replica, operation, isRemote: isRemote) }
    if keySampler.isOn { sampleKey(replica, operation) }
  }

  /// Counts the reads for which a follower has requested a read index, beyond the one that `countLoad` has counted.
  func countLoad(_ replica: Replica, ofReadIndex request: ReadIndexRequest) {
    replica.place.requests &+= request.readCount - 1
    replica.place.remoteRequests &+= request.readCount - 1
    noteBusy(replica)
  }

  /// Counts a read under a follower's lease. The leader hears of it with the next request for a read index.
  func countLeasedRead(_ replica: Replica) {
    lane.statistics.leasedReads += 1
    replica.reads.leasedReadCount &+= 1
  }

  /// Samples the key of a read that a follower has served. The leader measures the shard's load.
  func countReplicaRead(_ replica: Replica, _ operation: Operation) {
    if keySampler.isOn { sampleKey(replica, operation) }
  }

  /// Like the other `countReplicaRead`, for the row with this state key.
  func countReplicaRead(_ replica: Replica, key: UnsafeRawBufferPointer) {
    if keySampler.isOn { sampleKey(replica, key, isScan: false) }
  }

  /// Counts a direct call of a session. It is not sampled for a split, because a session cannot follow its rows to another lane.
  @inline(__always) func countDirectCall(_ replica: Replica) {
    replica.place.requests &+= 1
    noteBusy(replica)
  }

  /// Like the other `countDirectCall`, for a call that accesses the row with this state key or scans from it.
  @inline(__always) func countDirectCall(_ replica: Replica, key: UnsafeRawBufferPointer, isScan: Bool) {
    countDirectCall(replica)
    if keySampler.isOn { sampleKey(replica, key, isScan: isScan) }
  }

  @inline(never) private func sampleKey(_ replica: Replica, _ key: UnsafeRawBufferPointer, isScan: Bool) {
    keySampler.count(at: lane.now) { KeySampler.Access(key, isScan: isScan, in: replica.machine.catalog) }
  }

  @inline(never) private func sampleKey(_ replica: Replica, _ operation: Operation) {
    keySampler.count(at: lane.now) { KeySampler.Access(operation, in: replica.machine.catalog) }
  }

  /// Returns the busiest tables and rows since the previous call.
  package func measureKeys() -> KeySampler.Measurement { keySampler.measure(at: lane.now) }

  /// Counts the size of a command or reply.
  @inline(__always) func countLoad(_ replica: Replica, bytes: Int) {
    guard bytes >= 1024, replica.isLeader else { return }
    replica.place.kibibytes &+= UInt32(truncatingIfNeeded: bytes >> 10)
    noteBusy(replica)
  }

  /// Starts measuring the replica's load, until it drops to zero.
  package func noteBusy(_ replica: Replica) {
    guard !replica.place.isBusy else { return }
    replica.place.isBusy = true
    busy.append(replica)
  }

  private func sampleLoad(_ replica: Replica, _ operation: Operation, isRemote: Bool) {
    noteBusy(replica)
    guard replica.place.load >= lane.settings.placement.splitLoad / 2, isRemote || !holdsDatabase(replica.machine),
      let key = sampledKey(of: operation, in: replica.machine)
    else { return }
    if replica.place.sample == nil { replica.place.sample = LoadSample() }
    replica.place.sample?.add(key)
  }

  private func holdsDatabase(_ machine: ShardMachine) -> Bool {
    machine.isShared && machine.catalog.ownTable?.description.isInSQLDatabase == true
  }

  /// Returns a split point near the request's row, or nil if it names no row. A shared shard is divided by table, so there it returns the table's row prefix, or
  /// `LoadSample.undivided` for a request that uses several tables.
  private func sampledKey(of operation: Operation, in machine: ShardMachine) -> [UInt8]? {
    guard let table = machine.catalog.table(of: operation) else { return nil }
    guard machine.isShared else {
      guard table.description.autoSplits, !operation.isScan, case .at(let key)? = table.place(of: operation) else {
        return nil
      }
      return ShardSpan.splitKey(near: key, of: table)
    }
    return machine.catalog.usesOtherTables(operation, than: table) ? LoadSample.undivided : StateKey.rowPrefix(table.id)
  }

  package var hasChanged: Bool { !changed.isEmpty }

  /// Returns the replicas that have to be reported, and empties that list.
  package func takeChanged() -> [Replica] {
    let taken = changed
    changed = []
    for replica in taken { replica.place.isChanged = false }
    return taken
  }

  /// Whether a shard has at least three quarters of the load that this lane has measured.
  package func hasMostLoad(_ replica: Replica) -> Bool {
    let total: UInt64 = busy.reduce(0) { $0 + UInt64($1.place.load) }
    return 4 * UInt64(replica.place.load) >= 3 * total
  }

  package func measureLoadWhenDue() { if lane.now - measuredAt >= .seconds(1) { measureLoad() } }

  /// Updates each load as a moving average in which the last interval has half the weight.
  private func measureLoad() {
    let milliseconds = UInt64((lane.now - measuredAt).wholeMilliseconds)
    measuredAt = lane.now
    for replica in busy {
      if !countsLoad { (replica.place.requests, replica.place.kibibytes, replica.place.remoteRequests) = (0, 0, 0) }
      let work = UInt64(replica.place.requests) + UInt64(replica.place.kibibytes)
      replica.place.load = replica.place.load / 2 + UInt32(clamping: work * 1000 / milliseconds) / 2
      let remoteLoad = UInt32(clamping: UInt64(replica.place.remoteRequests) * 1000 / milliseconds)
      replica.place.remoteLoad = replica.place.remoteLoad / 2 + remoteLoad / 2
      replica.place.requests = 0
      replica.place.kibibytes = 0
      replica.place.remoteRequests = 0
      noteChanged(replica)
      if replica.place.load == 0 { (replica.place.isBusy, replica.place.sample) = (false, nil) }
    }
    busy.removeAll { !$0.place.isBusy }
  }

  package func checkInvariants() {
    precondition(
      changed.allSatisfy { $0.place.isChanged && $0 !== lane.system }, "changed replicas are flagged user shards")
    precondition(busy.allSatisfy(\.place.isBusy), "busy replicas are flagged")
  }
}
