import DequeModule
import FSAPI
import FSNode
import FSPrimitives
import FSSQL
import FSSQLTypes
import FSServer

/// Offers the gets and puts of tables of SQL to a `DirectTableService` before the node sees them (Docs/Decisions/0096).
///
/// One fiber serves all of them, since none waits. Its state is only used on the lane.
///
/// Invariant: a request that has been taken is either answered or passed to the node. Admission control bounds their number.
final class DirectTableCalls: @unchecked Sendable {
  private let access: AccessControl
  private let inbox: Inbox
  private let sessions: SQLSessions
  private let availability: Availability
  private let work: PendingSQLWork
  /// Sends a reply to its client.
  var deliver: (RequestID, Reply) -> Void = { _, _ in }

  private var fiber: SessionFiber?
  private var waiting: Deque<Request> = []
  /// The request that the fiber is serving.
  private var current: RequestID?
  /// The puts whose batches the node is executing, by the slot of their ids.
  private var rewritten: [Request?] = []

  init(access: AccessControl, inbox: Inbox, sessions: SQLSessions, availability: Availability) {
    self.access = access
    self.inbox = inbox
    self.sessions = sessions
    self.availability = availability
    work = sessions.scheduler.queue.work
  }

  /// The request must have a scope, or be the administrator's. Returns false if the caller must pass it to the node.
  func take(_ request: Request, isAdministrator: Bool) -> Bool {
    if case .scoped(let scope, let operation) = request.operation {
      guard scope.database == nil, scope != .storage, scope.user != nil || isAdministrator,
        DirectTableService.table(of: operation) != nil
      else { return false }
    } else {
      guard let name = DirectTableService.table(of: request.operation), !access.isServedByNode(name) else {
        return false
      }
    }
    guard request.trace == nil, !availability.isDraining, let fiber = fiber ?? start() else { return false }
    waiting.append(request)
    fiber.signal()
    return true
  }

  private func start() -> SessionFiber? {
    fiber = try? sessions.start(.service, for: .task("row API"), deliver: { [unowned self] in finish(after: $0) }) {
      [unowned self] fiber, engine, _ in
      let service = DirectTableService(engine: engine, host: fiber)
      while fiber.waitForSignal() {
        while let request = waiting.popFirst() { serve(request, service, on: fiber) }
      }
    }
    return fiber
  }

  /// The fiber's only messages are that it has trapped, and that it ends.
  private func finish(after message: SessionFiber.Message) {
    if case .trapped(let error) = message, let id = current.take() { deliver(id, Reply(Problem(error))) }
    fiber = nil
    while let request = waiting.popFirst() { inbox.put(.requested(request)) }
  }

  private func serve(_ request: Request, _ service: DirectTableService, on fiber: SessionFiber) {
    current = request.id
    fiber.owner = TrapOwner(user: request.operation.scope?.user)
    let outcome: DirectTableService.Outcome =
      if sessions.shared.traps.refuses(fiber.owner) {
        .replied(Reply(TrapLedger.problem(refusing: fiber.owner)))
      } else if case .scoped(let scope, let operation) = request.operation {
        service.serve(operation, in: scope, responseBytesMax: request.responseBytesMax)
      } else {
        service.serve(request.operation, in: TableScope(), responseBytesMax: request.responseBytesMax)
      }
    fiber.returnToLane()
    current = nil
    CriticalSection.run { pass(outcome, of: request) }
    fiber.endStatement()
  }

  private func pass(_ outcome: DirectTableService.Outcome, of request: Request) {
    switch outcome {
    case .declined: inbox.put(.requested(request))
    case .replied(let reply): deliver(request.id, reply)
    case .rewritten(let batch):
      let slot = request.id.slot
      while rewritten.count <= slot { rewritten.append(nil) }
      rewritten[slot] = request
      work.directPutCount += 1
      inbox.put(
        .requested(Request(id: request.id, deadline: request.deadline, operation: .scoped(.storage, .write(batch)))))
    }
  }

  /// Takes the node's reply if it is for the batch of a put. Returns false if the caller must deliver it.
  @inline(__always) func take(_ reply: Reply, to id: RequestID) -> Bool {
    let slot = id.slot
    guard slot < rewritten.count, let put = rewritten[slot].take() else { return false }
    work.directPutCount -= 1
    if let final = DirectTableService.reply(to: put.operation.unscoped, after: reply) {
      deliver(id, final)
    } else {
      inbox.put(.requested(put))
    }
    return true
  }
}
