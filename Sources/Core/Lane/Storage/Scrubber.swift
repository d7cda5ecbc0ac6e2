import FSJournal
import FSPrimitives
import FSStore

// Scrubbing rereads and verifies everything on this node's disk once per configured interval. Store and Journal choose
// the next read and verify it. The scrubber paces the reads and handles damage.
//
//     waiting ─► pages ─► log ─► waiting …           a pass begins one interval after the previous one began
//
//     damage ─┬─ a superblock, or a page that is in memory ──► the next checkpoints rewrite it
//             ├─ any other page of a shard ──────────────────► the replica is rebuilt (ReplicaRepair.swift)
//             └─ the log, or the store's own pages ──────────► the node fails, as it does when a normal read finds it
//
// A node with damage that it cannot repair has acknowledged data that it no longer has, so it must stop acknowledging.

/// Reads all pages and log segments in the background to find damage, and starts its repair.
///
/// Invariants:
/// - The number of reads in flight is bounded.
/// - Scrubbing is off exactly if its interval is zero.
package final class Scrubber {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let applier: Applier
  private let snapshotSender: SnapshotSender
  private let checkpointer: Checkpointer
  private let repair: ReplicaRepair

  package private(set) var scrub: ScrubState

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, applier: Applier,
    snapshotSender: SnapshotSender, checkpointer: Checkpointer, repair: ReplicaRepair
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.applier = applier
    self.snapshotSender = snapshotSender
    self.checkpointer = checkpointer
    self.repair = repair
    scrub = ScrubState(every: lane.settings.scrubEvery, now: lane.now)
  }

  /// How long scrubbing yields to foreground page reads before it checks again.
  private static let scrubYieldTime = Nanoseconds.milliseconds(5)

  package func scrubWhenDue() {
    guard lane.now >= scrub.nextAt, lane.isOpen, !lane.isClosing else { return }
    scrub.nextAt = .never
    if scrub.phase == .waiting { beginWhenDue() }
    repairDamage()
    guard lane.fault == nil else { return }
    // A damaged tree cannot be traversed, so wait for its repair.
    guard replicaSet.readySet.corruptReplicas == 0 else { return scrub.nextAt = lane.now + .seconds(1) }
    let isBusy = pageLoader.count >= lane.settings.limits.scrubYieldsAt || applier.isApplyStalled
    if isBusy { return retrySoon() }
    guard lane.now >= scrubDue else { return scheduleScrub() }
    switch scrub.phase {
    case .pages: scrubPages()
    case .log: scrubLog()
    case .off, .waiting: break
    }
  }

  private func retrySoon() { scrub.nextAt = min(scrub.nextAt, lane.now + Self.scrubYieldTime) }

  private func beginWhenDue() {
    let begin = scrub.pace.begunAt + lane.settings.scrubEvery
    guard lane.now >= begin else { return scrub.nextAt = begin }
    scrub.phase = .pages
    scrub.pages.restart()
    scrub.log = LogScrub()
    scrub.pace = ScrubPace(begunAt: lane.now, time: lane.settings.scrubEvery)
  }

  private func scrubPages() {
    guard scrub.readsInFlight < lane.settings.limits.scrubReadsMax else { return }
    do throws(PageMissing) {
      switch try scrub.pages.next(lane.store) {
      case .next(let read, let skipped):
        lane.statistics.scrubSkippedPages += UInt64(skipped)
        if let read { issue(.page(read)) }
        let count = skipped + (read == nil ? 0 : 1)
        scrub.pace.note(issued: UInt64(count * Store.pageBytes), at: lane.now)
      case .done:
        // Reads in flight may reveal more pages.
        guard scrub.readsInFlight == 0 else { return }
        scrub.phase = .log
      }
    } catch {
      pageLoader.load(error, for: scrub.pages.shard.map(PageUser.shard) ?? .store)
      return retrySoon()
    }
    scheduleScrub()
  }

  private func scrubLog() {
    guard scrub.readsInFlight == 0 else { return }
    guard let read = scrub.log.next(lane.journal) else { return finishScrubbing() }
    issue(.log(read))
    scrub.pace.note(issued: UInt64(read.count), at: lane.now)
  }

  private func issue(_ read: ScrubRead) {
    scrub.readsInFlight += 1
    lane.effects.scrubReads.append(read)
  }

  private var bytesToScrub: UInt64 { UInt64(lane.store.pagesToScrub * Store.pageBytes) + lane.journal.bytesToScrub }

  private var scrubDue: Instant {
    scrub.phase == .waiting || scrub.phase == .off
      ? .zero : scrub.pace.due(of: bytesToScrub, rate: lane.settings.limits.scrubBytesPerSecondMax)
  }

  private func scheduleScrub() {
    scrub.nextAt = min(scrub.nextAt, max(scrubDue, lane.now), lane.now + scrub.pace.waitMax)
  }

  private func finishScrubbing() {
    lane.statistics.scrubPasses += 1
    scrub.finishedAt = lane.now
    scrub.phase = .waiting
    scrub.nextAt = max(lane.now, scrub.pace.begunAt + lane.settings.scrubEvery)
    lane.effects.notices.append(.scrubFinished(bytes: scrub.pace.doneBytes))
  }

  /// Verifies the bytes of a finished read.
  package func readCompleted(_ read: ScrubRead, bytes: UnsafeRawBufferPointer) {
    scrub.readsInFlight -= 1
    guard lane.fault == nil else { return }
    lane.statistics.scrubbedBytes += UInt64(bytes.count)
    switch read {
    case .page(let read):
      lane.statistics.scrubbedPages += 1
      take(scrub.pages.completed(read, bytes, lane.store))
    case .log(let read): take(scrub.log.completed(read, bytes, lane.journal), of: read)
    }
    if lane.fault == nil { scheduleScrub() }
  }

  package func scrubReadFailed(_ read: ScrubRead, _ errno: Int32) {
    scrub.readsInFlight -= 1
    guard lane.fault == nil else { return }
    switch read {
    case .page(let read): take(scrub.pages.failed(read, errno: errno, lane.store))
    case .log(let read): take(scrub.log.failed(read, errno: errno, lane.journal), of: read)
    }
    if lane.fault == nil { scheduleScrub() }
  }

  private func take(_ verdict: PageScrubVerdict) {
    guard case .damaged(let damage) = verdict else { return }
    lane.statistics.scrubDamage += 1
    lane.effects.notices.append(.scrubDamage(damage.description, .repairing))
    scrub.rewrites.append(damage)
    repairDamage()
  }

  private func take(_ verdict: LogScrubVerdict, of read: LogScrubRead) {
    switch verdict {
    // The block that extends past this read is read again, so do not count it twice.
    case .sound(let bytes): scrub.pace.doneBytes -= UInt64(read.count - bytes)
    case .outdated: break
    case .damaged(let damage):
      lane.statistics.scrubDamage += 1
      stopForDamage(damage.text)
    }
  }

  private func stopForDamage(_ text: String) {
    lane.effects.notices.append(.scrubDamage(text, .fatal))
    lane.fail("scrubbing found that \(text)")
  }

  /// Rewrites damaged pages elsewhere, or escalates if that is impossible.
  private func repairDamage() {
    guard !scrub.rewrites.isEmpty, !lane.store.isBatchOpen else { return }
    let damages = scrub.rewrites
    scrub.rewrites = []
    for damage in damages where lane.fault == nil {
      do throws(PrepareFailure) { handleRewrite(damage, try lane.store.rewrite(damage)) } catch {
        if case .missing(let missing) = error {
          pageLoader.load(missing, for: damage.read.shard.map(PageUser.shard) ?? .store)
        }
        scrub.rewrites.append(damage)
        retrySoon()
      }
    }
  }

  private func handleRewrite(_ damage: PageScrubDamage, _ result: PageRewrite) {
    switch result {
    case .rewritten:
      lane.statistics.scrubRewritten += 1
      // A tree that is pinned for a snapshot still references the damaged page.
      for replica in replicaSet.replicas { snapshotSender.endSending(replica) }
      checkpointer.requestCheckpoints(2)
      spaceBudget.noteChange()
      lane.effects.notices.append(.scrubDamage(damage.description, .rewritten))
    case .notNeeded: lane.effects.notices.append(.scrubDamage(damage.description, .gone))
    case .elsewhere: lane.effects.notices.append(.scrubDamage(damage.description, .later))
    case .impossible:
      guard let shard = damage.read.shard else { return stopForDamage(damage.description) }
      repair.pageLost(damage.read.missing, of: .shard(shard), damage.description)
      lane.effects.notices.append(.scrubDamage(damage.description, lane.fault == nil ? .replicaCorrupt : .fatal))
    }
  }

  package var scrubStatus: ScrubStatus {
    var status = ScrubStatus()
    switch scrub.phase {
    case .off: status.state = .off
    case .waiting: status.state = .waiting
    case .pages, .log:
      status.state = .running
      status.percent = min(99, scrub.pace.doneBytes * 100 / max(1, bytesToScrub))
    }
    status.passes = lane.statistics.scrubPasses
    status.timeSinceLastPass = scrub.finishedAt.map { lane.now - $0 }
    status.damage = lane.statistics.scrubDamage
    status.rewritten = lane.statistics.scrubRewritten
    return status
  }

  package func checkInvariants() {
    precondition(
      (0...max(1, lane.settings.limits.scrubReadsMax)).contains(scrub.readsInFlight), "scrub reads are bounded")
    precondition(
      (scrub.phase == .off) == (lane.settings.scrubEvery == .zero), "scrubbing is off exactly if its interval is zero")
  }
}
