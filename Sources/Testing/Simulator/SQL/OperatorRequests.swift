import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLDefinitions
import FSSQLTypes

/// Makes the HTTP requests of `fscluster` at the node of a connection. Its methods are called by the coroutine of that connection.
///
/// They throw 40001 if the request can be repeated, and otherwise XX000.
struct OperatorRequests {
  private unowned let clients: SQLClients
  private let connection: SQLConnection

  private static let timeout = Nanoseconds.seconds(60)

  init(_ clients: SQLClients, _ connection: SQLConnection) {
    self.clients = clients
    self.connection = connection
  }

  /// Sends a request, and waits for its success.
  func call(_ request: ClientOperation) throws(SQLError) -> NodeReply {
    var result: NodeReply?
    clients.call(request, at: connection.machine.index, timeout: Self.timeout) { [connection] reply in
      result = reply
      connection.coroutine.resume()
    }
    if !clients.isStopped { connection.coroutine.suspend() }
    guard let result else { throw SQLError(.serializationFailure, "a request got no reply") }
    try Self.requireSuccess(of: result)
    return result
  }

  func pinSnapshot() throws(SQLError) -> Timestamp {
    guard case .snapshot(let snapshot)? = try call(.pinSnapshot(owner: "backup", milliseconds: 3_600_000)).resource
    else { throw SQLError(.internalError, "no snapshot was pinned") }
    return snapshot
  }

  /// Does what `fscluster check` does. Returns its problems and notes, and the number of rows and index entries that it has read.
  func checkIntegrity() throws(SQLError) -> (messages: [String], scannedRows: Int) {
    let snapshot = try pinSnapshot()
    defer {
      connection.leaveLane()
      _ = try? call(.releaseSnapshot(snapshot))
    }
    var messages: [String] = []
    var step = try serve { $0.start(IntegrityService.Start(snapshot: snapshot).json) }
    while step.cursor != nil {
      let request = IntegrityService.Step(cursor: step.cursor).json
      step = try serve { $0.step(request) }
      messages += (step.problems ?? []).map { $0.message }
      messages += (step.notes ?? []).map { $0.message }
    }
    return (messages, step.totals.map { $0.rows + $0.entries } ?? 0)
  }

  private func serve(_ call: (IntegrityService) -> NodeReply) throws(SQLError) -> IntegrityService.Step {
    let reply = call(
      IntegrityService(engine: connection.engine, host: connection, user: Role.administratorName, timeout: Self.timeout)
    )
    try Self.requireSuccess(of: reply)
    guard let step = try? IntegrityService.Step(json: reply.body) else {
      throw SQLError(.internalError, "a step of the check has an invalid response")
    }
    return step
  }

  private static func requireSuccess(of reply: NodeReply) throws(SQLError) {
    guard let problem = reply.problem else { return }
    throw SQLError(problem.retry == .never ? .internalError : .serializationFailure, problem.detail)
  }
}
