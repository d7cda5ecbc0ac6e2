import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// A fact about an SQL session that the driver reports.
package enum SessionEvent: Sendable {
  /// The session has no other request in progress.
  case requested(SessionRequest)
  /// Ends the current request if it is reading or waiting for a lock. A commit is never interrupted.
  case cancelled
  case rolledBack(SessionRequest.Slot)
  /// The session has ended, and has no request in progress.
  case closed
}

/// Executes the requests of this node's SQL sessions, and holds their transactions.
///
/// Invariant: each request gets exactly one reply, also if the node fails or closes.
final class SessionService {
  /// A request in progress.
  private final class Run {
    let session: SessionID
    let request: SessionRequest
    let limit: Instant
    var results: [SessionResult] = []
    var isCancelled = false

    init(_ session: SessionID, _ request: SessionRequest, now: Instant) {
      (self.session, self.request, limit) = (session, request, request.readTimeout.map { now + $0 } ?? .never)
    }

    var call: SessionCall? { request.calls.dropFirst(results.count).first }
  }

  private let lane: Lane
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let monitor: TransactionMonitor
  private let calls: SessionCalls

  /// Iterated only if followed by a sort.
  private var runs: [SessionID: Run] = [:]
  /// Iterated only if followed by a sort.
  private var transactions: [SessionID: [SessionRequest.Slot: SessionCalls.Slot]] = [:]
  private var directory = TableDirectory(generation: 0, tables: [], isStandby: false)
  /// The catalog's generation and next table id when the directory was made. A snapshot can repeat a generation.
  private var directorySource: (UInt64, TableID)?

  init(
    lane: Lane, client: ShardClient, coordinator: TransactionCoordinator, statements: StatementRunner,
    writePath: WritePath, monitor: TransactionMonitor
  ) {
    (self.lane, self.client, self.coordinator, self.monitor) = (lane, client, coordinator, monitor)
    calls = SessionCalls(
      lane: lane, client: client, coordinator: coordinator, statements: statements, writePath: writePath)
  }

  func handle(_ event: SessionEvent, of session: SessionID) {
    switch event {
    case .requested(let request):
      let run = Run(session, request, now: lane.now)
      precondition(runs.updateValue(run, forKey: session) == nil, "a session has one request at a time")
      guard lane.fault == nil, !lane.isClosing else { return finish(run, .problem(.draining(leader: nil))) }
      lane.tracer.within(request.trace) { proceed(run) }
    case .cancelled:
      guard let run = runs[session] else { return }
      run.isCancelled = true
      if run.call?.isInterruptible == true { finish(run, .cancelled) }
    case .rolledBack(let slot): transactions[session]?.removeValue(forKey: slot)?.owned.map(coordinator.rollBack)
    case .closed:
      for (_, slot) in (transactions.removeValue(forKey: session) ?? [:]).sorted(by: { $0.key < $1.key }) {
        slot.owned.map(coordinator.rollBack)
      }
    }
  }

  /// The session that has begun each transaction.
  var owners: [TransactionID: SessionID] {
    var owners: [TransactionID: SessionID] = [:]
    for (session, slots) in transactions.sorted(by: { $0.key < $1.key }) {
      for (_, slot) in slots.sorted(by: { $0.key < $1.key }) { if let id = slot.owned?.id { owners[id] = session } }
    }
    return owners
  }

  /// Ends all requests, because the node has failed or is closing.
  func finishAll() {
    for run in runs.values.sorted(by: { $0.session < $1.session }) {
      if run.call?.commits == true {
        finish(run, .problem(.commitInDoubt))
      } else {
        finish(run, .problem(.draining(leader: nil)))
      }
    }
  }

  private func proceed(_ run: Run) {
    guard let call = run.call else { return finish(run, nil) }
    guard !run.isCancelled || !call.isInterruptible else { return finish(run, .cancelled) }
    let slot = run.request.slot
    switch call {
    case .begin, .join:
      transactions[run.session, default: [:]].updateValue(SessionCalls.Slot(), forKey: slot)?.owned.map(
        coordinator.rollBack)
    default: break
    }
    if run.request.freesSpace, lane.catalog.clusterVersion >= .second {
      transactions[run.session]?[slot]?.owned?.freesSpace = true
    }
    let limits = SessionCalls.Limits(
      statement: run.limit, lock: run.request.lockTimeout.map { lane.now + $0 } ?? .never
    ) { [self] in runs[run.session] === run }
    calls.execute(call, in: transactions[run.session]?[slot], limits) { [self] result in
      guard runs[run.session] === run else { return }
      if call.commits { handle(.rolledBack(slot), of: run.session) }
      switch result {
      case .failure(let failure): finish(run, failure)
      case .success(let result):
        run.results.append(result)
        // Calls that complete at once must not deepen the stack.
        if run.results.count % 16 == 0 {
          lane.resumeSoon { if self.runs[run.session] === run { self.proceed(run) } }
        } else {
          proceed(run)
        }
      }
    }
  }

  private func finish(_ run: Run, _ failure: SessionFailure?) {
    runs[run.session] = nil
    let catalog = lane.catalog
    if directorySource.map({ $0 != (catalog.generation, catalog.nextTable) }) ?? true
      || directory.isStandby != catalog.isFenced || directory.clusterVersion != catalog.clusterVersion
    {
      directory = TableDirectory(
        generation: directory.generation + 1, tables: catalog.userTables, isStandby: catalog.isFenced,
        retained: (catalog.dropping + catalog.retained).compactMap { catalog.table($0) },
        clusterVersion: catalog.clusterVersion)
      directorySource = (catalog.generation, catalog.nextTable)
    }
    var reply = SessionReply(results: run.results, failure: failure, directory: directory, oldestTransaction: nil)
    if case .refreshDirectory = run.request.calls.first {
      reply.oldestTransaction = monitor.oldestBegin
      reply.retention = Retention(catalog)
    }
    if run.request.reportsShards {
      reply.shards = Set(zip(run.request.calls, run.results).flatMap(keysRead).map(client.shard))
    }
    lane.effects.sessionReplies.append((run.session, reply))
  }

  private func keysRead(by call: SessionCall, _ result: SessionResult) -> [[UInt8]] {
    switch (call, result) {
    case (.get(let keys), _), (.inspect(let keys, _), _), (.lock(let keys, _), _): keys
    case (.scan(let range, _, _), .page(let rows, _)): [range.lower] + rows.map(\.key)
    case (_, .evaluated(let ranges)): ranges.map(\.covered.lower)
    default: []
    }
  }
}

extension SessionCall {
  /// Whether the call can be abandoned without leaving its effect in doubt.
  fileprivate var isInterruptible: Bool {
    switch self {
    case .expect, .get, .inspect, .getLatest, .lock, .scan, .evaluate, .checkUnchanged, .takeSnapshot,
      .refreshDirectory, .lockTable, .readRecords:
      true
    case .perform(let operation): !operation.isWrite
    default: false
    }
  }

  var commits: Bool {
    switch self {
    case .commit, .commitOnce: true
    default: false
    }
  }
}
