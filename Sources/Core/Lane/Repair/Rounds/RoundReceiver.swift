import DequeModule
import FSEncoding
import FSPrimitives
import FSRaft
import FSStore

// From cluster version 3 on, a receiver does not have to start a snapshot with an empty tree (Docs/Decisions/0189).
//
//     it has                                     steps
//     nothing                                                                        copy ─► verify
//     its old state, or a part of a transfer     seed ─► compare ─► audit ─► copy the rest ─► verify
//     the sender's previous snapshot             apply the changes ─────────────────────────► verify
//
// - *Seeding* appends the replica's own entries to the incoming tree. They may be from several states.
// - *Comparing* sends digests of the tree's ranges. The sender replaces each range that differs. This assumes nothing about
//   the tree or the sender, so it also resumes a transfer after a restart or a change of leader.
// - *Auditing* reads the result, and leaves the transfer as if it had copied those entries.
// - The *changes* between two snapshots come from the sender's two pinned trees, and cost nothing for unchanged pages.
//
// Only the incoming tree is changed. The replica's state, vote and log stay as they are until a verified snapshot is durable.

/// The progress of turning an existing incoming tree into the offered snapshot.
package final class TreeUpdate {
  enum Step {
    /// Nil until the last key of the incoming tree is known.
    case seeding(TreeScan?)
    case digesting(DigestCollector)
    case awaitingPatch(PatchRequest, retryAt: Instant)
    case applying(PatchApplier)
    case auditing(TreeScan)
  }

  /// The snapshot that the tree was equal to, or nil if the tree is compared.
  let base: UInt64?
  /// With a base, the state hash of the tree after the patches so far.
  fileprivate(set) var stateHash: UInt64
  fileprivate(set) var step = Step.seeding(nil)
  fileprivate let pages = PageRing()
  /// Whether it is in the queue of `RoundReceiver`.
  fileprivate var isQueued = false

  /// Creates an update by comparison.
  init() { (base, stateHash) = (nil, 0) }

  /// Creates an update of a tree that was verified to be the snapshot `base`.
  init(since base: SnapshotOffer) { (self.base, stateHash) = (base.id, base.record.totals.stateHash) }
}

/// Summarizes consecutive ranges of the incoming tree for one request.
struct DigestCollector {
  /// A range has at least this many times the size of its last key, which bounds the size of the digests.
  private static let bytesPerKeyByte = 32
  /// A request covers this many times the size of a patch. Its ranges after the end of the patch are summarized again.
  private static let patchesPerRequest = 4

  let token: UInt64
  let start: [UInt8]
  private(set) var digests: [RangeDigest] = []
  private var scan: TreeScan
  private var hasher: RangeHasher
  private var bytes: UInt64 = 0

  init(from start: [UInt8], token: UInt64) {
    self.token = token
    self.start = start
    scan = TreeScan(from: start)
    hasher = RangeHasher(token: token)
  }

  /// Returns true once the request is complete. It has no digests if the tree has no entries from `start` on.
  mutating func advance(_ cursor: Cursor, _ limits: NodeLimits, _ budget: inout ScanBudget) throws(PageMissing) -> Bool
  {
    while !budget.isExhausted {
      var (hasher, isRangeFull) = (hasher, false)
      let isAtEnd: Bool
      do {
        defer { self.hasher = hasher }
        isAtEnd = try scan.read(cursor, &budget) { key, value in
          hasher.add(key, value)
          isRangeFull = hasher.bytes >= max(limits.snapshotRangeBytes, Self.bytesPerKeyByte * key.count)
          return !isRangeFull
        }
      }
      if isRangeFull || isAtEnd && hasher.bytes > 0 {
        digests.append(RangeDigest(end: scan.position, bytes: hasher.bytes, hash: hasher.hash))
        bytes += hasher.bytes
        self.hasher = RangeHasher(token: token)
      }
      if isAtEnd || digests.count == PatchRequest.digestsMax
        || bytes >= Self.patchesPerRequest * limits.snapshotPatchBytes
      {
        return true
      }
    }
    return false
  }
}

/// Brings an existing incoming tree up to date with the offered snapshot. `SnapshotReceiver` verifies and installs the result.
///
/// It owns `IncomingSnapshot.update`.
///
/// Invariants:
/// - Only the reply to the latest request is applied, so a patch always meets the tree that it was made for.
/// - All updates of the lane together take one step in a turn.
final class RoundReceiver {
  private let lane: Lane
  private let store: Store
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let installer: SnapshotInstaller

  private var tokenCount: UInt64 = 0
  /// The updates that are ready for a step, in the order in which they take it. Each is listed once.
  private var queue: Deque<(replica: Replica, update: TreeUpdate)> = []
  /// The earliest time for the next step. All shards share one rate limit.
  private var nextStepAt = Instant.zero

  init(lane: Lane, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet, installer: SnapshotInstaller) {
    self.lane = lane
    store = lane.store
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.installer = installer
  }

  private static let retryInterval = Nanoseconds.seconds(1)

  /// Returns whether the replica's own entries are worth copying for a snapshot, and fit.
  func canSeed(_ replica: Replica, for offer: SnapshotOffer) -> Bool {
    guard !replica.lacksState, !replica.receiving.wantsWholeCopy,
      let own = try? store.statistics(of: replica.shard)?.bytes
    else { return false }
    return own > 0 && own >= lane.settings.limits.snapshotSeedBytesMin && own / 2 <= offer.bytes
      && (own <= offer.bytes || !spaceBudget.lacksSpace(for: own))
  }

  /// Accepts a patch if it answers the latest request.
  func take(_ replica: Replica, _ patch: SnapshotPatch) {
    guard let update = replica.receiving.incoming?.update, case .awaitingPatch(let request, _) = update.step,
      request.token == patch.token
    else { return }
    lane.statistics.snapshotBytesReceived += UInt64(patch.edits.count)
    replica.receiving.incoming?.unsavedBytes += UInt64(patch.edits.count)
    update.step = .applying(PatchApplier(patch, to: replica.shard.incoming))
  }

  /// Returns the next time at which the update has work to do if no message arrives.
  func deadline(of update: TreeUpdate) -> Instant {
    if case .awaitingPatch(_, let retryAt) = update.step { retryAt } else { nextStepAt }
  }

  /// Returns whether the update may take a step now. Otherwise it keeps its place in the queue.
  private func takeTurn(_ replica: Replica, _ update: TreeUpdate) -> Bool {
    if !update.isQueued { queue.append((replica, update)) }
    update.isQueued = true
    while let first = queue.first, first.replica.isGone || first.replica.receiving.incoming?.update !== first.update {
      queue.removeFirst()
    }
    guard lane.now >= nextStepAt, queue.first?.update === update, lane.budget.admits(.receivingSnapshots) else {
      return false
    }
    queue.removeFirst()
    update.isQueued = false
    return true
  }

  /// Does the work of one turn. In the end the transfer is in the phase `receiving`, with the remaining entries to copy.
  ///
  /// - Throws: If the sender's patches or entries are invalid.
  func advance(_ replica: Replica) throws(InvalidSnapshotError) {
    guard let update = replica.receiving.incoming?.update else { return }
    if case .awaitingPatch(let request, let retryAt) = update.step {
      if lane.now >= retryAt { send(request, replica, update) }
      return
    }
    guard takeTurn(replica, update) else { return }
    var budget = ScanBudget(for: lane)
    // The sender has already paced a patch.
    let isPaced = if case .applying = update.step { false } else { true }
    defer {
      lane.budget.spendInBackground(budget.work)
      let pause = Nanoseconds(
        bytes: isPaced ? budget.pacedBytes : 0, perSecond: lane.settings.limits.snapshotBytesPerSecond)
      nextStepAt = lane.now + max(pause, Nanoseconds(1))
    }
    switch update.step {
    case .seeding where update.base != nil: requestPatch(replica, update, from: [])
    case .seeding(let scan): seed(replica, update, scan, &budget)
    case .digesting(let collector): digest(replica, update, collector, &budget)
    case .awaitingPatch: break
    case .applying(let applier): try apply(replica, update, applier, &budget)
    case .auditing(let scan): try audit(replica, update, scan, &budget)
    }
  }

  private func stall(_ replica: Replica, _ update: TreeUpdate, for missing: PageMissing, of tree: ShardID) {
    update.pages.load(missing, of: tree, store, pageLoader)
    replica.receiving.stall = .page(missing.page)
  }

  // MARK: Seeding

  /// Appends the next of the replica's own entries after the last key of the incoming tree.
  private func seed(_ replica: Replica, _ update: TreeUpdate, _ begun: TreeScan?, _ budget: inout ScanBudget) {
    guard let offer = replica.receiving.incoming?.offer, canSeed(replica, for: offer) else {
      return beginComparing(replica, update)
    }
    guard var scan = begun else {
      do throws(PageMissing) {
        let cursor = try store.cursor(replica.shard.incoming)
        update.step = .seeding(TreeScan(after: try cursor.last() ? Array(try cursor.key()) : nil))
      } catch { stall(replica, update, for: error, of: replica.shard.incoming) }
      return
    }
    var entries = ByteWriter()
    var bounds: [(key: Range<Int>, value: Range<Int>)] = []
    var isAtEnd = false
    do throws(PageMissing) {
      isAtEnd = try scan.read(try store.cursor(replica.shard), &budget) { key, value in
        let middle = entries.count + key.count
        bounds.append((entries.count..<middle, middle..<middle + value.count))
        entries.writeBytes(key)
        entries.writeBytes(value)
        return true
      }
    } catch { stall(replica, update, for: error, of: replica.shard) }
    guard append(bounds, of: entries.bytes, replica) else { return }
    replica.receiving.incoming?.unsavedBytes += UInt64(entries.count)
    update.step = .seeding(scan)
    if isAtEnd { beginComparing(replica, update) }
  }

  /// Returns false, and appends nothing, if a page or space is missing.
  private func append(_ bounds: [(key: Range<Int>, value: Range<Int>)], of bytes: [UInt8], _ replica: Replica) -> Bool {
    guard !bounds.isEmpty else { return true }
    return bytes.withUnsafeBytes { bytes in
      let rows = bounds.map {
        AppendRow(
          key: UnsafeRawBufferPointer(rebasing: bytes[$0.key]), value: UnsafeRawBufferPointer(rebasing: bytes[$0.value])
        )
      }
      return rows.withUnsafeBufferPointer { rows in
        do throws(AppendFailure) { try store.prepareAppend(replica.shard.incoming, rows) } catch {
          guard case .notPrepared(let failure) = error else {
            preconditionFailure("a tree's entries can be appended to another")
          }
          installer.stall(replica, by: failure)
          return false
        }
        store.append(replica.shard.incoming, rows)
        store.endWrite()
        return true
      }
    }
  }

  // MARK: Patches

  private func beginComparing(_ replica: Replica, _ update: TreeUpdate) {
    #if PLANTED_BUGS
      if PlantedBug.resumedTreeTrusted.isPlanted, replica.receiving.incoming?.keepsTree == true {
        return update.step = .auditing(TreeScan())
      }
    #endif
    requestPatch(replica, update, from: [])
  }

  private func requestPatch(_ replica: Replica, _ update: TreeUpdate, from start: [UInt8]) {
    tokenCount += 1
    // The seed is secret, and differs between starts.
    let token = withUnsafeBytes(of: tokenCount) { sipHash($0, key: (lane.settings.seed, lane.boot)) }
    guard let base = update.base else { return update.step = .digesting(DigestCollector(from: start, token: token)) }
    send(PatchRequest(token: token, start: start, basis: .snapshot(base)), replica, update)
  }

  private func digest(_ replica: Replica, _ update: TreeUpdate, _ begun: DigestCollector, _ budget: inout ScanBudget) {
    var collector = begun
    do throws(PageMissing) {
      defer { update.step = .digesting(collector) }
      guard try collector.advance(try store.cursor(replica.shard.incoming), lane.settings.limits, &budget) else {
        return
      }
    } catch { return stall(replica, update, for: error, of: replica.shard.incoming) }
    guard !collector.digests.isEmpty else { return update.step = .auditing(TreeScan()) }
    send(
      PatchRequest(token: collector.token, start: collector.start, basis: .digests(collector.digests)), replica, update)
  }

  private func send(_ request: PatchRequest, _ replica: Replica, _ update: TreeUpdate) {
    guard let incoming = replica.receiving.incoming else { return }
    update.step = .awaitingPatch(request, retryAt: lane.now + Self.retryInterval)
    lane.statistics.snapshotDigestBytesSent += UInt64(request.digestBytes)
    peerSet.send(.snapshot(replica.shard, .patchRequest(id: incoming.id, request)), to: incoming.from)
  }

  private func apply(
    _ replica: Replica, _ update: TreeUpdate, _ begun: PatchApplier, _ budget: inout ScanBudget
  ) throws(InvalidSnapshotError) {
    var applier = begun
    do throws(PatchApplier.Failure) {
      defer { update.step = .applying(applier) }
      try applier.apply(store, &budget)
    } catch {
      switch error {
      case .malformed(let cause): throw InvalidSnapshotError(text: "could not decode a patch: \(cause.message)")
      case .notPrepared(let failure):
        installer.stall(replica, by: failure)
        guard case .missing = failure else { return }
        for page in store.takeReadAhead() + applier.missingPages(store) {
          pageLoader.load(page, for: .shard(replica.shard.incoming))
        }
      }
    }
    guard applier.isFinished else { return }
    update.stateHash &+= applier.hashChange
    if let end = applier.patch.end { return requestPatch(replica, update, from: end) }
    guard update.base != nil else { throw InvalidSnapshotError(text: "a patch extends beyond its digests") }
    // The tree's record is in memory, because this transfer has changed it.
    let tree = try? store.statistics(of: replica.shard.incoming)
    replica.receiving.incoming?.entries = tree?.rows ?? 0
    replica.receiving.incoming?.bytes = tree?.bytes ?? 0
    replica.receiving.incoming?.hasAll = true
    replica.receiving.incoming?.phase = .receiving
  }

  // MARK: Auditing

  private func audit(
    _ replica: Replica, _ update: TreeUpdate, _ begun: TreeScan, _ budget: inout ScanBudget
  ) throws(InvalidSnapshotError) {
    var scan = begun
    var isAtEnd = false
    var wrong: String?
    do throws(PageMissing) {
      isAtEnd = try scan.read(try store.cursor(replica.shard.incoming), &budget) { key, value in
        wrong = replica.receiving.incoming?.count(key: key, value: value)
        return wrong == nil
      }
    } catch { stall(replica, update, for: error, of: replica.shard.incoming) }
    if let wrong { throw InvalidSnapshotError(text: wrong) }
    update.step = .auditing(scan)
    guard isAtEnd else { return }
    replica.receiving.incoming?.last = scan.position.isEmpty ? nil : scan.position.dropLast()
    replica.receiving.incoming?.phase = .receiving
  }

  func checkInvariants(of replica: Replica) {
    guard replica.receiving.hasIncoming, let incoming = replica.receiving.incoming else { return }
    precondition(
      incoming.update == nil || incoming.offer.round != nil, "only an offer of rounds leads to patch requests")
    precondition(incoming.phase != .updating || incoming.update != nil, "an update has its state")
    precondition(incoming.update?.base == nil || incoming.keepsTree, "changes are applied to the tree of their base")
  }
}

extension PatchRequest {
  /// The approximate size of the encoded digests.
  var digestBytes: Int {
    guard case .digests(let digests) = basis else { return 0 }
    return digests.reduce(0) { $0 + $1.end.count + 11 }
  }
}
