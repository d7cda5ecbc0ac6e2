import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import Synchronization

/// Keeps a worker running for each enabled subscription that this node has claimed.
///
/// Every node polls the subscriptions. It claims one that has no node, or whose heartbeat it has not seen change for `claimTimeout`.
/// A claim only avoids wasted work: `SubscriptionPosition` keeps two workers from both committing.
package final class SubscriptionLauncher {
  /// Runs a body in a new session with this pid. Returns a function that terminates the session, or nil if none can be started.
  /// If the body traps, `onTrap` is called instead of its return, and the trap is charged to the task with this name.
  package typealias Spawn = (
    _ name: String, _ body: @escaping @Sendable (any SessionHost, Int32) -> Void,
    _ onTrap: @escaping @Sendable (SQLError) -> Void
  ) -> (() -> Void)?

  private struct Running {
    let job: SubscriptionJob
    let terminate: () -> Void
    /// When the job is started again. Set once the launcher has noticed a trap.
    var retryAt: Instant?
  }

  private let service: SubscriptionService
  private let session: SessionState
  private let spawn: Spawn
  private let passwords: PasswordKeeper
  private let id: UInt64
  private var running: [Running] = []
  /// When each subscription's heartbeat was first seen. Iterated only where the order does not matter.
  private var heartbeats: [OID: (number: Int, since: Instant)] = [:]

  private static let pollInterval = Nanoseconds.milliseconds(200)
  private static let idlePollInterval = Nanoseconds.milliseconds(500)
  private static let heartbeatInterval = Nanoseconds.milliseconds(700)
  private static let claimTimeout = Nanoseconds.seconds(5)
  /// A trap usually repeats, and each one leaks memory.
  private static let pauseAfterTrap = Nanoseconds.seconds(10)

  package init(_ service: SubscriptionService, engine: SQLEngine, host: any SessionHost, spawn: @escaping Spawn) {
    self.service = service
    self.spawn = spawn
    session = SessionState(engine: engine, host: host, authority: .system)
    passwords = PasswordKeeper(service, session.node)
    id = host.random()
  }

  /// Returns when the session is terminated.
  package func run() {
    while session.node.host.interruption == nil {
      // On a busy machine, a worker thread's low priority would delay the heartbeats.
      session.node.host.beginShortStep()
      // While the table is unavailable, no node can write a heartbeat.
      do { try poll() } catch { heartbeats = [:] }
      session.node.host.sleep(service.summaries.isEmpty ? Self.idlePollInterval : Self.pollInterval)
    }
    for worker in running { worker.terminate() }
  }

  private func poll() throws {
    let start = session.node.host.now
    if SubscriptionStore(session) == nil { try session.node.perform(.refreshDirectory) }
    guard let store = SubscriptionStore(session) else { return }
    let summaries = try store.summaries()
    service.latest.withLock { $0 = summaries }
    passwords.check(summaries.map { $0.definition }, store)
    let wanted = summaries.filter { $0.shouldRun }
    heartbeats = heartbeats.filter { entry in wanted.contains { $0.definition.oid == entry.key } }
    for index in running.indices where running[index].job.hasTrapped.load(ordering: .acquiring) {
      running[index].retryAt = running[index].retryAt ?? start + Self.pauseAfterTrap
    }
    running.removeAll { worker in worker.retryAt.map { start >= $0 } ?? worker.job.hasEnded.load(ordering: .acquiring) }
    for worker in running {
      let current = wanted.first { $0.definition.oid == worker.job.oid }
      if current?.definition.revision != worker.job.revision || current?.status.launcher != id { worker.terminate() }
    }
    let wasDelayed = session.node.host.now - start > Self.heartbeatInterval
    for summary in wanted {
      if wasDelayed, summary.status.launcher != id { heartbeats[summary.definition.oid] = nil }
      try? supervise(summary, store)
    }
  }

  private func supervise(_ summary: SubscriptionSummary, _ store: SubscriptionStore) throws {
    let oid = summary.definition.oid
    let now = session.node.host.now
    if heartbeats[oid]?.number != summary.status.heartbeat { heartbeats[oid] = (summary.status.heartbeat, now) }
    let age = now - (heartbeats[oid]?.since ?? now)
    let job = running.first { $0.job.oid == oid }?.job
    if summary.status.launcher == id, job != nil || passwords.canRead(oid) {
      guard job == nil || age >= Self.heartbeatInterval else { return }
    } else if !passwords.canRead(oid) {
      // Any node that has the key comes first. If none has, this one's worker records the error.
      guard age >= Self.claimTimeout + Self.claimTimeout else { return }
    } else {
      guard summary.status.launcher == nil || age >= Self.claimTimeout else { return }
    }
    guard try claim(summary, reporting: job, store), job == nil else { return }
    let next = SubscriptionJob(summary.definition)
    let terminate = spawn("subscription \(oid)") { [service, engine = session.node.engine] host, processID in
      SubscriptionWorker(next, service, engine: engine, host: host, processID: processID).run()
      next.hasEnded.store(true, ordering: .releasing)
    } _: { [service] error in
      var progress = SubscriptionProgress()
      progress.failure = SubscriptionFailure(error, remedy: "The subscription retries by itself.")
      next.progress = progress
      service.totals.withLock { $0.errors += 1 }
      next.hasTrapped.store(true, ordering: .releasing)
    }
    if let terminate { running.append(Running(job: next, terminate: terminate)) }
  }

  /// Writes a heartbeat, unless another node has written one since `summary` was read.
  private func claim(_ summary: SubscriptionSummary, reporting job: SubscriptionJob?, _ store: SubscriptionStore) throws
    -> Bool
  {
    let key = SubscriptionStore.Key.status(summary.definition.oid)
    return try session.node.autonomously { (storage: StorageTransaction) -> Bool in
      guard var status: SubscriptionStatus = try store.lock(key, in: storage, waits: false),
        status.heartbeat == summary.status.heartbeat
      else { return false }
      session.charge(work: 2_048)
      status.launcher = id
      status.node = service.node
      status.heartbeat += 1
      status.revision = job?.revision ?? summary.definition.revision
      status.progress = job?.progress ?? SubscriptionProgress()
      try store.write(key, status.json, in: storage)
      return true
    }
  }
}

/// What a worker shares with its launcher.
final class SubscriptionJob: Sendable {
  let oid: OID
  let database: OID
  let revision: Int
  let hasEnded = Atomic(false)
  let hasTrapped = Atomic(false)
  private let shared = SessionMutex(SubscriptionProgress())

  init(_ definition: SubscriptionDescriptor) {
    oid = definition.oid
    database = definition.database
    revision = definition.revision
  }

  /// Only the worker changes it, or the lane after the worker has trapped.
  var progress: SubscriptionProgress {
    get { shared.withLock { $0 } }
    set { shared.withLock { $0 = newValue } }
  }
}
