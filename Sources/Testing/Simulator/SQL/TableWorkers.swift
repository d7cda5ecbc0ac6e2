import FSAPI
import FSNode
import FSPrimitives
import FSSQLCatalog

/// The sessions that serve the calls of the row API which a node passes to its driver.
///
/// As in the server, a worker serves one call after another, and keeps the tables that it has compiled.
final class TableWorkers {
  private typealias Call = (id: RequestID, request: SQLTableRequest)

  private final class IdleWorker {
    let connection: SQLConnection
    var next: Call?

    init(_ connection: SQLConnection) { self.connection = connection }
  }

  private unowned let clients: SQLClients
  private var idle: [IdleWorker] = []
  /// The requests of `call` that are in progress. Never iterated.
  private var callers: [RequestID: (user: String, usedSession: Bool)] = [:]

  private static let idleTimeMax = Nanoseconds.seconds(2)

  init(_ clients: SQLClients) { self.clients = clients }

  /// Sends a request to a node, and suspends the coroutine until it has ended. The reply is nil if the connection was lost.
  ///
  /// The user must have the privileges. A server then gives the node a request without a user, and adds the user only if the
  /// node passes it on.
  func call(
    _ operation: ClientOperation, at node: Int, as user: String = Role.administratorName, _ coroutine: Coroutine
  ) -> (reply: NodeReply?, usedSession: Bool) {
    guard !clients.isStopped else { return (nil, false) }
    var reply: NodeReply?
    clients.call(operation, at: node, mayViolateConstraint: true) {
      reply = $0
      coroutine.resume()
    }
    let id = RequestID(clients.world.requestNumber)
    callers[id] = (user, usedSession: false)
    coroutine.suspend()
    return (reply, callers.removeValue(forKey: id)?.usedSession == true)
  }

  /// Performs one of `NodeEffects.sqlTableRequests`.
  func run(_ request: SQLTableRequest, id: RequestID, on machine: Machine) {
    var request = request
    if let client = request.client, let caller = callers[client] {
      callers[client]?.usedSession = true
      request.scope.user = caller.user
    }
    // The other simulated clients are the administrator's.
    if request.scope.user == nil, request.client != nil { request.scope.user = Role.administratorName }
    if let position = idle.lastIndex(where: { $0.connection.machine === machine && $0.connection.isUsable }) {
      let worker = idle.remove(at: position)
      worker.next = (id, request)
      return clients.after(.zero, worker.connection.coroutine.resume)
    }
    clients.inAnotherSession(on: machine) { [self, generation = machine.generation] connection in
      guard machine.generation == generation else { return }
      var next: Call? = (id, request)
      while let call = next {
        connection.report(.sqlTableReplied(call.id, connection.serve(call.request)))
        next = waitForCall(connection)
      }
    }
  }

  /// Returns nil if the worker should end.
  private func waitForCall(_ connection: SQLConnection) -> Call? {
    guard connection.isUsable else { return nil }
    let worker = IdleWorker(connection)
    idle.append(worker)
    clients.after(Self.idleTimeMax) { if worker.next == nil { connection.coroutine.resume() } }
    connection.coroutine.suspend()
    idle.removeAll { $0 === worker }
    return worker.next
  }
}
