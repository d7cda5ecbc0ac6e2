import FSAPI
import FSPrimitives
import FSRaft
import FSTables

/// Records the spans of traced requests (Docs/Decisions/0062).
///
/// A traced request has one span, and a child span for each `RequestStage` in which it waits. A flow with several
/// steps, such as a commit, runs with `current` set to its request's span, so that its calls to shards become children.
///
/// The request path tests `isActive` or `watchesLog` before it calls anything else here.
///
/// Invariants:
/// - Tracing changes no decision of the node. Span IDs have a generator of their own.
/// - Every traced request is in the request table, or is being admitted.
/// - `current` is nil between events.
package final class Tracer {
  private final class TracedRequest {
    let origin: Origin
    var span: TraceSpan
    var handle: RequestHandle?
    var stage: RequestStage?
    /// The span of what the request is waiting for.
    var wait: TraceSpan?
    /// The log entry with the request's command, until the stage changes.
    var entry: (shard: ShardID, index: LogIndex)?

    init(_ origin: Origin, _ span: TraceSpan) { (self.origin, self.span) = (origin, span) }
  }

  /// A traced entry that is not yet durable in this node's log.
  private struct LogWrite {
    let shard: ShardID
    let index: LogIndex
    let parent: SpanContext
    let expiresAt: Instant
    /// When the entry entered the log. A follower hears of a traced entry before it receives it.
    var startedAt: Instant?
  }

  /// The limit of traced requests, and separately of log writes. It bounds the scans in `observe`.
  static let openMax = 1024
  /// An entry may never arrive, for example after a change of leader.
  private static let logWriteTimeout = Nanoseconds.seconds(60)

  private var random: SeededRandom
  /// Indexed by the slot of the handle.
  private var requests: [TracedRequest?] = []
  private var requestCount = 0
  /// The request that has neither a handle nor a reply yet.
  private var admitting: TracedRequest?
  /// The requests that have an `entry`.
  private var appended: [TracedRequest] = []
  private var logWrites: [LogWrite] = []
  /// The last `TraceMessage.forward`.
  private var announced: (origin: Origin, parent: SpanContext)?
  private var ended: [TraceSpan] = []

  /// The span on whose behalf the running code sends requests.
  private(set) var current: SpanContext?
  /// The number of spans that were not started because of `openMax`.
  package private(set) var droppedCount: UInt64 = 0

  init(seed: UInt64) { random = SeededRandom(seed: seed) }

  package var isActive: Bool { requestCount > 0 || current != nil }
  var watchesLog: Bool { !logWrites.isEmpty || !appended.isEmpty }
  package var hasEndedSpans: Bool { !ended.isEmpty }

  package func takeEndedSpans() -> [TraceSpan] { exchange(&ended, with: []) }

  /// Records a finished wait, unless it took no time.
  func record(_ name: String, under parent: SpanContext, from start: Instant, to end: Instant) {
    guard end > start else { return }
    finish(TraceSpan(name, id: random.next(), under: parent, at: start), at: end)
  }

  private func finish(_ span: TraceSpan, at now: Instant) {
    var span = span
    span.end = now
    ended.append(span)
  }

  // MARK: - Flows

  /// Runs `body` with `current` set to `context`.
  func within(_ context: SpanContext?, _ body: () -> Void) {
    let outer = exchange(&current, with: context)
    body()
    current = outer
  }

  /// Runs `body` on behalf of a request, which need not be traced.
  package func within(_ handle: RequestHandle, _ body: () -> Void) { within(context(of: handle), body) }

  /// Returns a task that runs with the present value of `current`.
  func continuing(_ task: @escaping () -> Void) -> () -> Void {
    guard let current else { return task }
    return { self.within(current, task) }
  }

  // MARK: - Requests

  private func request(_ handle: RequestHandle) -> TracedRequest? {
    guard handle.slot < requests.count, let request = requests[handle.slot], request.handle == handle else {
      return nil
    }
    return request
  }

  /// Returns the span of a request, or nil if it is not traced.
  func context(of handle: RequestHandle) -> SpanContext? { request(handle)?.span.context }

  /// Starts the span of a request. The caller must admit the request next, which ends in `enqueued` or `delivered`.
  func begin(_ request: RoutedRequest, _ trace: RequestTrace, _ catalog: Catalog, at now: Instant) {
    guard requestCount < Self.openMax, admitting == nil else { return droppedCount += 1 }
    let kind: TraceSpan.Kind =
      switch request.origin {
      case .client, .peer: .server
      default: .internal
      }
    var span = TraceSpan(request.operation.spanName, kind, id: random.next(), under: trace.parent, at: trace.receivedAt)
    // A name that is not in the catalog could be any text of the client's.
    let rows = if case .transaction(let call) = request.operation { call.statement } else { request.operation }
    if let table = rows.flatMap({ catalog.table(of: $0) }) { span.set(.table, .text(table.name)) }
    if !request.operation.isCoordinated { span.set(.shard, .number(request.shard.rawValue)) }
    record(SpanName.admissionWait, under: span.context, from: trace.receivedAt, to: now)
    admitting = TracedRequest(request.origin, span)
    requestCount += 1
  }

  func enqueued(_ origin: Origin, as handle: RequestHandle) {
    guard admitting?.origin == origin, let request = admitting.take() else { return }
    request.handle = handle
    requests.append(contentsOf: repeatElement(nil, count: max(0, handle.slot + 1 - requests.count)))
    requests[handle.slot] = request
  }

  /// Ends the span of a request that got its reply without entering the table.
  func delivered(_ origin: Origin, _ code: ErrorCode?, at now: Instant) {
    guard admitting?.origin == origin, let request = admitting.take() else { return }
    end(request, code, at: now)
  }

  /// Ends the span of a request that has left the table.
  func removed(_ handle: RequestHandle, _ code: ErrorCode?, at now: Instant) {
    guard let request = request(handle) else { return }
    requests[handle.slot] = nil
    endStage(of: request, at: now)
    end(request, code, at: now)
  }

  private func end(_ request: TracedRequest, _ code: ErrorCode?, at now: Instant) {
    if let code {
      request.span.set(.statusCode, .text("\(code.name)"))
      request.span.isError = code != .rowNotFound
    }
    requestCount -= 1
    finish(request.span, at: now)
  }

  // MARK: - Stages

  /// Records a request's new stage. Returns the message for the nodes that take part in the stage, if there are any.
  func entered(_ stage: RequestStage, _ handle: RequestHandle, in shard: ShardID, at now: Instant) -> TraceMessage? {
    guard let request = request(handle) else { return nil }
    let leader: NodeID? = if case .forwarded(let node) = stage { node } else { nil }
    guard stage != request.stage || leader != nil else { return nil }
    endStage(of: request, at: now)
    request.stage = stage
    guard let name = stage.spanName else { return nil }
    var span = TraceSpan(
      name, leader == nil ? .internal : .client, id: random.next(), under: request.span.context, at: now)
    defer { request.wait = span }
    if let leader {
      span.set(.peer, .text(leader.description))
      return .forward(id: handle.rawValue, parent: span.context)
    }
    guard case .appended(let index) = stage else { return nil }
    span.set(.shard, .number(shard.rawValue))
    span.set(.logIndex, .number(index.rawValue))
    request.entry = (shard, index)
    appended.append(request)
    watchLogWrite(shard, index, under: span.context, at: now)
    return .entry(shard, index, parent: span.context)
  }

  private func endStage(of request: TracedRequest, at now: Instant) {
    if request.entry.take() != nil { appended.removeAll { $0 === request } }
    endWait(of: request, at: now)
  }

  /// Omits a wait that ended in the turn in which it began, unless it is the parent of other spans.
  private func endWait(of request: TracedRequest, at now: Instant) {
    guard let span = request.wait.take() else { return }
    if now > span.start || span.kind == .client || span.name == SpanName.replicate { finish(span, at: now) }
  }

  // MARK: - Other nodes

  package func received(_ message: TraceMessage, from node: NodeID, at now: Instant) {
    switch message {
    case .forward(let id, let parent): announced = (.peer(node, id: id), parent)
    case .entry(let shard, let index, let parent): watchLogWrite(shard, index, under: parent, at: now)
    }
  }

  /// Returns the parent span of a forwarded request, or nil if it is not traced.
  package func takeParent(of origin: Origin) -> SpanContext? {
    guard announced?.origin == origin else { return nil }
    return announced.take()?.parent
  }

  // MARK: - The log

  private func watchLogWrite(_ shard: ShardID, _ index: LogIndex, under parent: SpanContext, at now: Instant) {
    guard logWrites.count < Self.openMax else { return droppedCount += 1 }
    logWrites.append(LogWrite(shard: shard, index: index, parent: parent, expiresAt: now + Self.logWriteTimeout))
  }

  /// Follows the traced entries of a replica. Called after it may have appended, persisted or committed entries, and
  /// when applying starts or stops waiting for a page.
  @inline(never) func observe(_ replica: Replica, at now: Instant) {
    for position in logWrites.indices.reversed() {
      let write = logWrites[position]
      if write.shard == replica.shard, write.index <= replica.raft.lastIndex {
        logWrites[position].startedAt = write.startedAt ?? now
        if write.index <= replica.raft.durableIndex {
          endLogWrite(logWrites.remove(at: position), isLeader: replica.isLeader, at: now)
          continue
        }
      }
      if now >= write.expiresAt { logWrites.remove(at: position) }
    }
    let name = replica.apply.awaitedPage == nil ? SpanName.apply : SpanName.pageRead
    for request in appended {
      guard let entry = request.entry, entry.shard == replica.shard, entry.index <= replica.raft.commitIndex,
        request.wait?.name != name
      else { continue }
      endWait(of: request, at: now)
      request.wait = TraceSpan(name, id: random.next(), under: request.span.context, at: now)
    }
  }

  private func endLogWrite(_ write: LogWrite, isLeader: Bool, at now: Instant) {
    var span = TraceSpan(SpanName.logWrite, id: random.next(), under: write.parent, at: write.startedAt ?? now)
    span.set(.role, .text(isLeader ? "leader" : "follower"))
    finish(span, at: now)
  }

  func checkInvariants(_ table: RequestTable) {
    precondition(current == nil && admitting == nil, "no traced code runs between events")
    let handles = requests.compactMap { $0?.handle }
    precondition(
      handles.count == requestCount && handles.allSatisfy { table[$0] != nil }, "every traced request is pending")
  }
}
