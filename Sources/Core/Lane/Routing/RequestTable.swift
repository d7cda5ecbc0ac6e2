import FSAPI
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// The recipient of a request's reply.
package enum Origin: Equatable, Sendable {
  /// A client of this node.
  case client(RequestID)
  /// Another node that forwarded its client's request.
  case peer(NodeID, id: UInt64)
  /// This node, probing the shard leader's latest version. `sentAt` is the time of the probe.
  case freshness(ShardID, sentAt: Instant)
  /// This node, with its numbered request for timestamps.
  case timestamps(UInt64)
  /// This node as the system shard's leader, closing a shard of a dropped table to further commands.
  case closing(ShardID)
  /// This node as the system shard's leader, running a step of a job in the given term.
  case job(UInt64, Term)
  /// This node as a shared shard's leader, defining or purging a table.
  case sharing(ShardID)
  /// The numbered part of a client's read.
  case part(of: RequestHandle, Int)
  /// A request that continues once all its sub-requests have finished.
  case whole(RequestHandle)
  /// The numbered call of `ShardClient`. An essential call ends a transaction or is needed by all of them, so it is not
  /// subject to the limits on clients' requests.
  case call(UInt64, isEssential: Bool)

  var isRemote: Bool { if case .peer = self { true } else { false } }
  var isTimestampRequest: Bool { if case .timestamps = self { true } else { false } }

  var isInternal: Bool {
    switch self {
    case .client, .peer, .part: false
    case .call(_, let isEssential): isEssential
    default: true
    }
  }
}

/// The state of a pending request.
package enum RequestStage: Equatable {
  /// No leader is known, or the node that was tried is not the leader. Nothing was executed.
  case waitingForLeader
  /// The shard named by the catalog does not own the rows. Nothing was executed.
  case waitingForRoute
  /// This many parts of the read are outstanding.
  case gathering(Int)
  /// Waits for a read-index round on this leader, and then runs (again).
  case waitingForRead
  /// Runs when the replica has applied the index.
  case waitingForApply(LogIndex)
  /// Runs locally once the staleness of the applied state is known.
  case waitingForFreshness
  /// `ReplicaReader` runs the read on this follower once the replica is current enough.
  case waitingForReadIndex
  /// Runs again when the page is loaded.
  case waitingForPage(PageID)
  /// A large batch waits for its turn, or for its next step. Nothing was executed.
  case waitingToStage
  /// The command is batched and will be proposed unless the node fails first. Nothing was executed yet.
  case batched
  /// The command is in this leader's log. Only applying it reveals the outcome.
  case appended(LogIndex)
  /// A large request waits for credit in the leader's `ForwardWindow`. Nothing was executed.
  case waitingToForward
  /// Sent to the leader.
  case forwarded(NodeID)
  /// Raft is transferring leadership, and the new leader will reply.
  case transferring
  /// Waits for the status of other nodes.
  case waitingForStatus
  /// Waits for this many sub-requests to other shards.
  case waitingForParts(Int)
  /// A read whose timestamp may be newer than the applied state waits for a timestamp from the oracle.
  case waitingForTimestamp
  /// Waits for a row lock, or for another transaction's intent to be resolved. Nothing was executed.
  case waitingForLock
  /// A large request of a transaction waits for the next `TurnBudget`. Nothing was executed. With `isReadable`, the applied state
  /// is already current enough for it.
  case waitingForTurn(isReadable: Bool)
  /// A command of large work waits for `BulkPacer`. Nothing was executed.
  case waitingForPacer
  /// A flow on this node is handling the request, and will finish or reroute it.
  case coordinating(mayTakeEffect: Bool)
  /// The table was created but has no leader yet.
  case waitingForTable(TableID)
  /// The table was dropped but is not removed yet.
  case waitingForRemoval(TableID)

  package var isProposed: Bool {
    switch self {
    case .batched, .appended: true
    default: false
    }
  }

  /// Returns whether a request that ends in this stage may have been executed.
  package func mayHaveExecuted(write: Bool) -> Bool {
    switch self {
    case .appended, .waitingForTable, .waitingForRemoval: true
    case .forwarded: write
    case .coordinating(let mayTakeEffect): mayTakeEffect
    default: false
    }
  }
}

package struct RoutedRequest {
  /// How the operation differs from the one that the client has sent.
  package struct Rewrites: OptionSet {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    static let addedSnapshot = Self(rawValue: 1)
    package static let removedStorageScope = Self(rawValue: 2)
  }

  var origin: Origin
  package var deadline: Instant
  /// The shard whose leader executes the request.
  package var shard: ShardID
  package var operation: Operation
  package var stage: RequestStage
  /// Whether a peer's request may be forwarded again, for example because the peer did not know the table.
  package var mayForward = false
  /// Whether the preparatory step is done: the shards hold their versions, or the read timestamp is closed.
  package var isPrepared = false
  /// Whether the write was already sent to a leader whose reply is no longer awaited.
  var isResent = false
  /// Whether the client must be redirected instead of the request being forwarded.
  var isDirect = false
  package var rewrites: Rewrites = []
  var replicaRead = ReplicaReadState.untried
  /// See `Request.responseBytesMax`.
  package var responseBytesMax = Int.max

  package init(
    origin: Origin, deadline: Instant, shard: ShardID, operation: Operation, stage: RequestStage,
    isDirect: Bool = false, rewrites: Rewrites = [], responseBytesMax: Int = .max
  ) {
    self.origin = origin
    self.deadline = deadline
    self.shard = shard
    self.operation = operation
    self.stage = stage
    self.isDirect = isDirect
    self.rewrites = rewrites
    self.responseBytesMax = responseBytesMax
  }
}

/// Identifies a request: 16 bits of boot number, 28 bits of slot generation and 20 bits of slot index.
///
/// Handles are not reused, even across restarts. The reply to a forwarded request can arrive after the sending process
/// has exited, and must not be matched to a new request.
package struct RequestHandle: Hashable, Sendable {
  static let slotBits: UInt64 = 20
  static let generationBits: UInt64 = 28

  package var rawValue: UInt64
  init(_ rawValue: UInt64) { self.rawValue = rawValue }
  init(slot: Int, generation: UInt64, boot: UInt64) {
    let use = boot << Self.generationBits | generation & (1 << Self.generationBits - 1)
    rawValue = use << Self.slotBits | UInt64(slot)
  }
  var slot: Int { Int(rawValue & (1 << Self.slotBits - 1)) }
}

/// The pending requests, in reusable slots. Limited in count and in bytes.
package struct RequestTable {
  private struct Slot {
    var generation: UInt64
    var request: RoutedRequest?
    /// The size of the request's operation.
    var bytes = 0
    /// The output of a read that waits. It is not part of the request, because appending to it would copy all of it while a
    /// caller has a copy of the request.
    var partial: PartialRead?
  }

  private var slots: [Slot] = []
  private var free: [Int] = []
  package private(set) var count = 0
  private(set) var bytes = 0
  /// The size of the partial output of waiting reads.
  private(set) var partialBytes = 0
  private static let internalMax = 1 << 15
  private let countMax: Int
  private let bytesMax: Int
  private let boot: UInt64

  /// Creates an empty table. `boot` is the node's boot number.
  init(countMax: Int, bytesMax: Int, boot: UInt64) {
    precondition(countMax + Self.internalMax <= 1 << RequestHandle.slotBits, "a handle can address every slot")
    self.countMax = countMax
    self.bytesMax = bytesMax
    self.boot = boot
  }

  /// Inserts a request, or returns nil if the table is full.
  mutating func insert(_ request: RoutedRequest) -> RequestHandle? {
    let size = request.operation.byteCount
    // Client requests depend on internal ones, so the few internal requests have their own allowance.
    let isInternal = request.origin.isInternal
    guard count < countMax + (isInternal ? Self.internalMax : 0), isInternal || bytes + size <= bytesMax else {
      return nil
    }
    let slot: Int
    if let reused = free.popLast() {
      slot = reused
    } else {
      slot = slots.count
      slots.append(Slot(generation: 1, request: nil))
    }
    slots[slot].request = request
    slots[slot].bytes = size
    count += 1
    bytes += size
    return handle(slot)
  }

  private func handle(_ slot: Int) -> RequestHandle {
    RequestHandle(slot: slot, generation: slots[slot].generation, boot: boot)
  }

  /// The request, or nil if it has finished.
  package subscript(handle: RequestHandle) -> RoutedRequest? { holds(handle) ? slots[handle.slot].request : nil }

  /// Like `self[handle]?.origin`, without copying the request.
  func origin(of handle: RequestHandle) -> Origin? { holds(handle) ? slots[handle.slot].request?.origin : nil }

  package func stage(of handle: RequestHandle) -> RequestStage? {
    holds(handle) ? slots[handle.slot].request?.stage : nil
  }

  /// Like `self[handle]?.operation.byteCount`, without adding up the operation's parts again.
  func byteCount(of handle: RequestHandle) -> Int? { holds(handle) ? slots[handle.slot].bytes : nil }

  /// A slot's generation matches the handle exactly while the request occupies the slot.
  private func holds(_ handle: RequestHandle) -> Bool {
    handle.slot < slots.count && self.handle(handle.slot) == handle
  }

  mutating func setStage(_ stage: RequestStage, of handle: RequestHandle) {
    guard holds(handle) else { return }
    slots[handle.slot].request?.stage = stage
  }

  mutating func setPartial(_ partial: PartialRead, of handle: RequestHandle) {
    guard holds(handle) else { return }
    partialBytes += partial.body.count
    slots[handle.slot].partial = partial
  }

  /// Moves a read's partial output out of the table, so that the read can append to it without a copy.
  mutating func takePartial(of handle: RequestHandle) -> PartialRead? {
    guard holds(handle), let partial = slots[handle.slot].partial.take() else { return nil }
    partialBytes -= partial.body.count
    return partial
  }

  mutating func setPrepared(_ handle: RequestHandle, _ isPrepared: Bool = true) {
    guard holds(handle) else { return }
    slots[handle.slot].request?.isPrepared = isPrepared
  }

  /// Replaces the operation with one of the same size.
  mutating func setOperation(_ operation: Operation, of handle: RequestHandle, _ rewrite: RoutedRequest.Rewrites) {
    guard holds(handle) else { return }
    precondition(operation.byteCount == self[handle]?.operation.byteCount, "a request's size does not change")
    slots[handle.slot].request?.operation = operation
    slots[handle.slot].request?.rewrites.insert(rewrite)
  }

  mutating func setReplicaRead(_ state: ReplicaReadState, of handle: RequestHandle) {
    guard holds(handle) else { return }
    slots[handle.slot].request?.replicaRead = state
  }

  mutating func setResent(_ handle: RequestHandle) {
    guard holds(handle) else { return }
    slots[handle.slot].request?.isResent = true
  }

  /// Reassigns a request to another shard and resets its progress.
  mutating func move(_ handle: RequestHandle, to shard: ShardID) {
    guard holds(handle) else { return }
    _ = takePartial(of: handle)
    setPrepared(handle, false)
    slots[handle.slot].request?.shard = shard
    slots[handle.slot].request?.mayForward = true
  }

  mutating func shorten(_ handle: RequestHandle, to deadline: Instant) {
    guard let request = self[handle], deadline < request.deadline else { return }
    slots[handle.slot].request?.deadline = deadline
  }

  mutating func remove(_ handle: RequestHandle) -> RoutedRequest? {
    guard holds(handle), let request = slots[handle.slot].request.take() else { return nil }
    slots[handle.slot].generation &+= 1
    free.append(handle.slot)
    count -= 1
    bytes -= slots[handle.slot].bytes
    if let partial = slots[handle.slot].partial.take() { partialBytes -= partial.body.count }
    return request
  }

  /// Returns the handles of all matching requests, in slot order. Scans every slot, so use it only for rare events.
  package func handles(where matches: (RoutedRequest) -> Bool) -> [RequestHandle] {
    var found: [RequestHandle] = []
    for (index, slot) in slots.enumerated() {
      if let request = slot.request, matches(request) {
        found.append(handle(index))
      }
    }
    return found
  }
}

/// A timing wheel of request deadlines with 20 ms buckets. Adding a deadline is cheap, and it fires at most one bucket
/// late.
struct DeadlineWheel {
  static let bucket = Nanoseconds.milliseconds(20)
  /// Covers 123 s, which is more than the longest deadline that the API allows.
  private static let bucketCount: UInt64 = 6144
  private var buckets: [[RequestHandle]]
  private var nextBucket: UInt64
  private(set) var count = 0

  init(now: Instant) {
    buckets = Array(repeating: [], count: Int(Self.bucketCount))
    nextBucket = now.nanoseconds / Self.bucket.rawValue
  }

  mutating func add(_ handle: RequestHandle, deadline: Instant) {
    // Round up, so that no request expires early.
    let wanted = deadline.nanoseconds / Self.bucket.rawValue + 1
    let number = min(max(wanted, nextBucket), nextBucket + Self.bucketCount - 1)
    buckets[Int(number % Self.bucketCount)].append(handle)
    count += 1
  }

  /// The time of the next bucket, or `.never` if the wheel is empty.
  var nextDeadline: Instant {
    count == 0 ? .never : Instant(nanoseconds: nextBucket * Self.bucket.rawValue)
  }

  /// Removes and returns the handles of all elapsed buckets. Most of those requests have already finished.
  mutating func expire(at now: Instant) -> [RequestHandle] {
    let current = now.nanoseconds / Self.bucket.rawValue
    var due: [RequestHandle] = []
    guard count > 0 else {
      nextBucket = max(nextBucket, current + 1)
      return due
    }
    while nextBucket <= current, count > 0 {
      let slot = Int(nextBucket % Self.bucketCount)
      if !buckets[slot].isEmpty {
        due.append(contentsOf: buckets[slot])
        count -= buckets[slot].count
        buckets[slot] = []
      }
      nextBucket += 1
    }
    nextBucket = max(nextBucket, current + 1)
    return due
  }
}
