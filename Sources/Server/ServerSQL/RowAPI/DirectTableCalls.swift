import DequeModule
import FSAPI
import FSNode
import FSSQL
import FSSQLCatalog
import FSSQLTypes
import FSServer

/// Offers calls on key-value storage to a `DirectTableService` before the node sees them (Docs/Decisions/0096 and 0174).
///
/// One fiber serves all of them, since none waits. Its state is only used on the lane.
///
/// Invariant: a request that has been taken is either answered or passed to the node. Admission control bounds their number.
final class DirectTableCalls: @unchecked Sendable {
  private final class Call {
    let request: Request
    /// The row whose claim the call has been handed while it waited.
    var heldRow: UInt64?
    /// How often another write has come between.
    var conflicts = 0
    /// Set while the node executes it.
    var write: DirectWrite?

    /// Whether the administrator's token has authenticated the request, whose scope may then lack a user.
    let isAdministrator: Bool

    init(_ request: Request, isAdministrator: Bool) {
      self.request = request
      self.isAdministrator = isAdministrator
    }
  }

  private let access: AccessControl
  private let inbox: Inbox
  private let sessions: SQLSessions
  private let availability: Availability
  private let work: PendingSQLWork
  /// Sends a reply to its client.
  var deliver: (RequestID, Reply) -> Void = { _, _ in }

  private var fiber: SessionFiber?
  private var waiting: Deque<Call> = []
  /// The call that the fiber is serving.
  private var current: Call?
  /// The calls whose batches the node is executing, by the slot of their ids.
  private var rewritten: [Call?] = []
  /// The size of those batches. Admission control knows only that of the requests, which can be much smaller.
  private var rewrittenBytes = 0
  private var claims = RowClaims<Call>()
  private var pause = WritePause()
  private var paused: [Call] = []

  private static let conflictsMax = 8
  private static let rewrittenBytesMax = 16 << 20

  init(access: AccessControl, inbox: Inbox, sessions: SQLSessions, availability: Availability) {
    self.access = access
    self.inbox = inbox
    self.sessions = sessions
    self.availability = availability
    work = sessions.scheduler.queue.work
  }

  /// Returns false if the caller must pass the request to the node.
  func take(_ request: Request, isAdministrator: Bool) -> Bool {
    let refusal = CallPath.refusalOfDirect(
      for: request, isAdministrator: isAdministrator, firstTable: DirectTableService.table(of:)
    ) { access.isServedByNode($0) }
    guard refusal == nil, !availability.isDraining, let fiber = fiber ?? start() else { return false }
    waiting.append(Call(request, isAdministrator: isAdministrator))
    fiber.signal()
    return true
  }

  private func start() -> SessionFiber? {
    fiber = try? sessions.start(.service, for: .task("row API"), deliver: { [unowned self] in finish(after: $0) }) {
      [unowned self] fiber, engine, _ in
      let service = DirectTableService(engine: engine, host: fiber)
      while fiber.waitForSignal() {
        while let call = next(on: fiber) { serve(call, service, on: fiber) }
      }
    }
    return fiber
  }

  private func next(on fiber: SessionFiber) -> Call? {
    if !paused.isEmpty, waiting.isEmpty || !pause.lasts(at: fiber.now) {
      if pause.lasts(at: fiber.now) { fiber.sleep(WritePause.pollInterval) }
      waiting.prepend(contentsOf: exchange(&paused, with: []))
    }
    return waiting.popFirst()
  }

  /// The fiber's only messages are that it has trapped, and that it ends.
  private func finish(after message: SessionFiber.Message) {
    fiber = nil
    if case .trapped(let error) = message, let call = current.take() {
      deliver(call.request.id, Reply(Problem(error)))
      releaseHeldRow(of: call)
    }
    waiting.prepend(contentsOf: exchange(&paused, with: []))
    wake()
  }

  /// Has the fiber serve the waiting calls, or passes them to the node if it has ended.
  private func wake() {
    if let fiber { return fiber.signal() }
    while let call = waiting.popFirst() {
      decline(call)
      releaseHeldRow(of: call)
    }
  }

  private func serve(_ call: Call, _ service: DirectTableService, on fiber: SessionFiber) {
    let request = call.request
    current = call
    fiber.owner = TrapOwner(user: request.operation.scope?.user)
    var scope = request.operation.scope ?? TableScope()
    if call.isAdministrator { scope.user = Role.administratorName }
    let outcome: DirectTableService.Outcome =
      if sessions.shared.traps.refuses(fiber.owner) {
        .replied(Reply(TrapLedger.problem(refusing: fiber.owner)))
      } else {
        service.serve(request.operation.unscoped, in: scope, responseBytesMax: request.responseBytesMax)
      }
    fiber.returnToLane()
    current = nil
    CriticalSection.run { pass(outcome, of: call, on: fiber) }
    fiber.endStatement()
  }

  private func pass(_ outcome: DirectTableService.Outcome, of call: Call, on fiber: SessionFiber) {
    switch outcome {
    case .declined: decline(call)
    case .locked:
      if pause.delaysWrite(at: fiber.now, deadline: call.request.deadline) {
        paused.append(call)
      } else {
        decline(call)
      }
    case .replied(let reply): deliver(call.request.id, reply)
    case .rewritten(let write):
      pause.end(at: fiber.now)
      submit(write, of: call)
    }
    releaseHeldRow(of: call)
  }

  private func decline(_ call: Call) { inbox.put(.requested(call.request)) }

  // MARK: - Writes

  private func submit(_ write: DirectWrite, of call: Call) {
    let id = call.request.id
    let deadline = call.request.deadline
    guard rewrittenBytes < Self.rewrittenBytesMax else { return decline(call) }
    if let busy = claims.claim(write.patchedRows, holding: call.heldRow, until: deadline) {
      call.conflicts += 1
      if call.conflicts > Self.conflictsMax || !claims.add(call, for: busy, until: deadline) { decline(call) }
      return
    }
    if let row = call.heldRow, write.patchedRows.contains(row) { call.heldRow = nil }
    call.write = write
    while rewritten.count <= id.slot { rewritten.append(nil) }
    rewritten[id.slot] = call
    rewrittenBytes += write.batch.byteCount
    work.directWriteCount += 1
    inbox.put(.requested(Request(id: id, deadline: deadline, operation: .scoped(.storage, .write(write.batch)))))
  }

  /// Takes the node's reply if it is for the batch of a direct write. Returns false if the caller must deliver it.
  @inline(__always) func take(_ reply: Reply, to id: RequestID) -> Bool {
    let slot = id.slot
    guard slot < rewritten.count, let call = rewritten[slot].take(), let write = call.write.take() else { return false }
    work.directWriteCount -= 1
    rewrittenBytes -= write.batch.byteCount
    for row in write.patchedRows { release(row) }
    switch write.finish(call.request.operation.unscoped, with: reply) {
    case .replied(let final): deliver(id, final)
    case .outdated where call.conflicts < Self.conflictsMax:
      call.conflicts += 1
      waiting.append(call)
    case .outdated, .declined: decline(call)
    }
    if !waiting.isEmpty { wake() }
    return true
  }

  private func releaseHeldRow(of call: Call) { if let row = call.heldRow.take() { release(row) } }

  private func release(_ row: UInt64) {
    guard let next = claims.release(row) else { return }
    next.heldRow = row
    waiting.append(next)
  }
}
