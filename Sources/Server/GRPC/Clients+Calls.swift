import Node
import Primitives
import Tables
import Transport

import struct Node.Reply

// gRPC. A call becomes the request of the JSON API that means the same and takes that one's way, with its headers, budgets and
// forwarding; the reply becomes a message (Docs/Decisions/0026).
//
//     call ─► identity ─► types of the table ─► JSONRequest ─► dispatch … reply ─► Call.message
//                          └─ not known here, or the values do not fit: the leader describes it first
//
// What it does not do: compressed responses, gRPC-Web.

extension Clients {
  /// A call has come: all of it, or of reflection some more.
  @inline(never)
  func called(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard let view = session.request(handle), CallFraming.hasCallType(view) else { return }
    guard !view.isHTTP1 else {
      let detail = "gRPC requires HTTP/2. Use the JSON API over HTTP/1.1, or have the proxy forward HTTP/2."
      return answer(Problem(.unsupportedType, detail), to: handle, session)
    }
    guard !view.isFinished else { return session.dropBody(handle) }
    let isProbe = view.path.starts(with: "/grpc.health.v1.Health/")
    guard isProbe || isIdentified(view, handle, connection, session) else { return }
    do throws(Problem) {
      try CallFraming.check(contentType: view.header(.contentType))
      let head = RequestHead(view)
      if let problem = Router.checkHeaders(head) { throw problem }
      if view.path.equals("/grpc.health.v1.Health/Check") { return try checkHealth(view, handle, session) }
      if view.path.equals("/grpc.health.v1.Health/Watch") { return try watchHealth(view, handle, connection, session) }
      if Reflection.isAsked(view.path) { return try reflect(view, handle, connection, session) }
      guard Router.noCondition(head) == nil else {
        throw Problem(.invalidArgument, "A condition is a field of the message, not metadata.")
      }
      var call = Call(method: try CallMethod(path: view.path))
      if let text = view.header(.grpcTimeout) { call.deadline = view.startedAt + (try CallFraming.time(timeout: text)) }
      try begin(call, view, handle, connection, session)
    } catch { answer(error, to: handle, session) }
  }

  private func begin(
    _ call: Call, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) throws(Problem) {
    try withMessage(CallFraming.only(in: view.body), of: view, bytesMax: limits.http.bodyBytesMax) {
      (bytes) throws(Problem) in
      try begin(call, ProtoMessage(bytes, known: call.method.knownFields), view, handle, connection, session)
    }
  }

  /// Calls `body` with the bytes of a message. A compressed message is inflated first, to at most `bytesMax` bytes.
  private func withMessage<Value>(
    _ frame: CallFraming.Frame, of view: RequestView, bytesMax: Int,
    _ body: (UnsafeRawBufferPointer) throws(Problem) -> Value
  ) throws(Problem) -> Value {
    guard frame.isCompressed else { return try body(frame.bytes) }
    let bytes = try inflater.inflate(frame, encoding: view.header(.grpcEncoding), bytesMax: bytesMax, at: now)
    return try bytes.withBytes(body)
  }

  private func begin(
    _ call: Call, _ message: ProtoMessage, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) throws(Problem) {
    var call = call
    let isUnsure = call.method.isAboutRows && !call.awaitsTypes
    if isUnsure {
      call.table = try message.string(1)
      guard let table = node.table(named: call.table) else { return try askTypes(call, view, handle, connection) }
      (call.tableID, call.types) = (table.id, rowTypes.of(table))
    }
    let request: JSONRequest
    do throws(Problem) { request = try JSONRequest(call.method, message, call.types) } catch {
      // This node may know a table that has been replaced.
      if isUnsure, [.typeMismatch, .unknownColumn, .invalidKey].contains(error.code) {
        return try askTypes(call, view, handle, connection)
      }
      var problem = error
      if call.method.isAboutRows { problem.table = call.table }
      throw problem
    }
    request.withHead(metadata: RequestHead(view), milliseconds: try milliseconds(call, view)) { head in
      dispatch(head, view, handle, connection, session)
    }
    guard !view.isAnswered else { return }
    call.awaitsTypes = false
    session.dropBody(handle)
    if call.method == .scan { connection.streams[handle.rawValue]?.call = call } else { connection.keep(call, handle) }
  }

  /// What is left of the earlier one of `grpc-timeout` and `fs-timeout-ms`.
  private func milliseconds(_ call: Call, _ view: RequestView) throws(Problem) -> UInt64 {
    let head = RequestHead(view)
    let asked = Router.timeoutMilliseconds(head) ?? Router.timeoutDefault
    guard let deadline = call.deadline else { return asked }
    guard deadline > now else { throw .callExpired }
    return min(max(1, (deadline - now).rawValue / 1_000_000), head.timeout == nil ? Router.timeoutMax : asked)
  }

  /// Meanwhile the message stays in its stream, and in the budget of bodies.
  private func askTypes(_ call: Call, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection)
    throws(Problem)
  {
    if let problem = overload(.other, connection) { throw problem }
    let deadline = now + .milliseconds(try milliseconds(call, view))
    var call = call
    call.awaitsTypes = true
    if call.method != .scan { call.deadline = deadline }
    connection.keep(call, handle)
    let id = pending.insert(
      PendingRequest(
        connection: connection.number, slot: Int32(connection.slot), kind: .other, isStream: false, stream: handle,
        startedAt: now))
    ask(Request(id: id, deadline: deadline, operation: .describeTable(call.table)), .other, slot: connection.slot)
  }

  // MARK: - Replies

  /// False when the reply is not for a call.
  @inline(never)
  func answerCall(_ reply: Reply, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession)
    -> Bool
  {
    guard var call = connection.calls.removeValue(forKey: handle.rawValue), reply.problem == nil else { return false }
    guard let view = session.request(handle) else { return true }
    do throws(Problem) {
      if call.awaitsTypes {
        // The connection remembers its last token, which may be another user's by now.
        guard isIdentified(view, handle, connection, session) else { return true }
        call.types = reply.body.withUnsafeBytes { RowTypes(described: JSONPart($0)) }
        try begin(call, view, handle, connection, session)
      } else {
        let message = try message(reply, of: call)
        counters.answers[2] += 1
        answers.beginCall(reply, handle, of: session)
        answers.write(message, to: handle, of: session)
        answers.endCall(handle, of: session)
      }
    } catch { answer(error, to: handle, session) }
    return true
  }

  /// What a scan's stream gets for a page.
  func page(_ reply: Reply, of call: Call) throws(Problem) -> [UInt8] {
    if let deadline = call.deadline, deadline <= now { throw .callExpired }
    return CallFraming.framed(try message(reply, of: call))
  }

  private func message(_ reply: Reply, of call: Call) throws(Problem) -> ProtoWriter {
    if call.method.readsRows, case let table = node.table(named: call.table), table?.id != call.tableID {
      guard table.map(RowTypes.init) == call.types else { throw .tableReplaced }
    }
    return try call.message(reply)
  }

  // MARK: - The services of gRPC itself

  private var servingStatus: ServingStatus { readiness == nil ? .serving : .notServing }

  /// The service that a health request names, and its status. The node and each of its services are serving when `/readyz` is 200.
  private func health(_ view: RequestView) throws(Problem) -> (service: String, status: ServingStatus) {
    counters.probes += 1
    // Anyone may call this, so the limit is small.
    let service = try withMessage(CallFraming.only(in: view.body), of: view, bytesMax: 4096) {
      (bytes) throws(Problem) in
      try ProtoMessage(bytes).string(1)
    }
    let isKnown = service.isEmpty || CallMethod.allCases.contains { $0.rawValue.hasPrefix("/\(service)/") }
    return (service, isKnown ? servingStatus : .serviceUnknown)
  }

  private func checkHealth(_ view: RequestView, _ handle: StreamHandle, _ session: ServerSession) throws(Problem) {
    let (service, status) = try health(view)
    guard status != .serviceUnknown else { throw Problem(.notFound, "No service `\(service)` is served here.") }
    answers.beginCall(Reply(status: 200), handle, of: session)
    answers.write(status.message, to: handle, of: session)
    answers.endCall(handle, of: session)
  }

  private func watchHealth(
    _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) throws(Problem) {
    let status = try health(view).status
    session.dropBody(handle)
    answers.beginCall(Reply(status: 200), handle, of: session)
    answers.write(status.message, to: handle, of: session)
    connection.healthWatches.add(handle, sent: status)
  }

  /// Sends a changed status to the connection's health watches, and ends them if the node is stopping. Called once a second.
  func serveHealthWatches(_ connection: Connection) {
    guard !connection.healthWatches.isEmpty, let session = connection.transport.session else { return }
    let status = servingStatus
    for handle in connection.healthWatches.update(to: status) { answers.write(status.message, to: handle, of: session) }
    guard isDraining, let problem = endOfService else { return }
    for handle in connection.healthWatches.removeAll() { answer(problem, to: handle, session) }
  }

  /// Answers the questions that have come whole.
  private func reflect(
    _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) throws(Problem) {
    if let problem = overload(.read, connection) { throw problem }
    answers.beginCall(Reply(status: 200), handle, of: session)
    var taken = 0
    while let question = try CallFraming.first(in: UnsafeRawBufferPointer(rebasing: view.body[taken...])) {
      let answer = try withMessage(question, of: view, bytesMax: Reflection.questionBytesMax, Reflection.answer)
      let waiting = answers.write(answer, to: handle, of: session)
      guard waiting <= limits.admission.connectionBufferedBytesMax / 8 else {
        throw .overloaded("too many responses have not been read by their clients")
      }
      taken += CallFraming.prefixBytes + question.bytes.count
    }
    guard view.isComplete else { return session.consume(handle, taken) }
    guard taken == view.body.count else { throw .malformed("it is cut off") }
    counters.answers[2] += 1
    answers.endCall(handle, of: session)
  }
}

extension Connection {
  fileprivate func keep(_ call: Call, _ handle: StreamHandle) {
    hasCalled = true
    calls[handle.rawValue] = call
  }
}

extension Problem {
  fileprivate static let callExpired = Problem(.deadlineExceeded, "Nothing was changed. Repeat with a later deadline.")
}
