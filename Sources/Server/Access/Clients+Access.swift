import FSAPI
import FSPrimitives
import FSSQL
import FSTables
import FSTransport

// Applies the decisions of `AccessControl` to HTTP requests and gRPC calls.

extension Clients {
  /// The longest time that an operation waits for its audit record to become durable.
  private static let auditWait = Nanoseconds.seconds(1)

  /// For benchmarks that run no SQL threads: uses this policy for ever.
  package func assume(_ policy: AccessPolicy) { access.lease.adopt(policy, readAt: .never) }

  /// The user of the request that was authenticated last on this connection.
  func caller(_ view: RequestView, _ connection: Connection) -> Caller {
    Caller(
      user: authenticator.user(view.header(.authorization), connection.transport.identity, connection.cachedToken),
      isAdministrator: connection.cachedToken.isAdministrator)
  }

  /// Whether the user of an authenticated request is a superuser, as far as the node knows. This decides only who gets
  /// reserved capacity, and grants no right.
  func isSuperuser(_ view: RequestView, _ connection: Connection) -> Bool {
    let caller = caller(view, connection)
    return caller.isAdministrator || access.lease.policy.role(named: caller.user)?.isSuperuser == true
  }

  private var cannotReadPolicy: Bool { access.lease.isCutOff(at: now) || !node.knowsSystemLeader }

  /// Processes a request again later, unless its deadline has passed.
  func postpone(_ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    let timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(RequestHead(view)) ?? Router.timeoutDefault)
    guard now < view.startedAt + timeout else {
      return respond(cannotReadPolicy ? .noQuorum : .deadlinePassed(executed: false), to: handle, session)
    }
    let isWaiting = access.wait(at: now) { [unowned self] in
      guard !connection.isEnding, session.request(handle)?.hasResponse == false else {
        return connection.auditedRequests[handle.rawValue] = nil
      }
      requested(handle, connection, session)
      markDirty(connection)
    }
    if !isWaiting { respond(.overloaded("too many requests are waiting to be authorized"), to: handle, session) }
  }

  /// Decides about a routed request. `scope` becomes the one in which it must run. If the result is false, the request has been
  /// denied or postponed.
  @inline(__always) func authorize(
    _ route: Route, typed: TypedRead?, _ scope: inout TableScope?, _ view: RequestView, _ handle: StreamHandle,
    _ connection: Connection, _ session: ServerSession
  ) -> Bool {
    if connection.cachedToken.isAdministrator, !access.lease.isStored { return true }
    if scope == nil, case .operation(let operation) = route, let principal = connection.cachedToken.principal,
      connection.cachedToken.principalGeneration == access.lease.generation, view.header(.authorization) != nil,
      access.lease.isValid(at: now), access.allowsDirectly(operation, principal)
    {
      return true
    }
    return decide(route, typed: typed, &scope, view, handle, connection, session)
  }

  @inline(never) private func decide(
    _ route: Route, typed: TypedRead?, _ scope: inout TableScope?, _ view: RequestView, _ handle: StreamHandle,
    _ connection: Connection, _ session: ServerSession
  ) -> Bool {
    guard Router.probe(view.path) == nil else { return true }
    let (caller, isRead) = (caller(view, connection), view.method == .get || view.method == .head)
    let (rule, operation) = (route.rule(in: scope, isRead: isRead), route.firstOperation(typed: typed))
    // The administrator waits only to learn what has to be audited, and only while the node can read the policy.
    if caller.isAdministrator, rule == .tables || scope == .storage || !isRead, !access.lease.isValid(at: now),
      !cannotReadPolicy
    {
      postpone(view, handle, connection, session)
      return false
    }
    var action: String { "\(view.method.name) \(Self.auditedPath(view))" }
    switch access.decide(rule, operation, of: caller, in: scope, since: view.startedAt, at: now) {
    case .waiting: postpone(view, handle, connection, session)
    case .denied(let problem):
      if access.isAuditing { access.auditor.record(.denied, action, user: caller.user, address: connection.address) }
      respond(problem, to: handle, session)
    case .allowed(let allowed):
      if access.isAuditing {
        access.auditor.recordOnce(
          .login, connection.cachedToken.method(view), user: caller.user, address: connection.address)
        if scope == .storage {
          access.auditor.recordOnce(
            .tableAccess, operation?.isWrite == true ? "write stored tables" : "read stored tables", user: caller.user,
            address: connection.address)
        } else if route.isClusterOperation(isRead: isRead),
          !recordBeforehand(action, by: caller, view, handle, connection, session)
        {
          return false
        }
      }
      scope = allowed
      if view.header(.authorization) != nil, access.lease.principal(caller.user).role?.canLogIn == true {
        (connection.cachedToken.principal, connection.cachedToken.principalGeneration) = (
          access.lease.principal(caller.user), access.lease.generation
        )
      }
      return true
    }
    return false
  }

  /// The key of a row, which is data, is left out.
  private static func auditedPath(_ view: RequestView) -> String {
    let parts = view.path.prefix { $0 != UInt8(ascii: "?") }.split(separator: UInt8(ascii: "/"))
    let shown = parts.prefix(parts.dropFirst().first?.elementsEqual("tables".utf8) == true ? 4 : 6)
    return shown.map { "/" + String(decoding: $0, as: UTF8.self) }.joined()
  }

  /// Returns true once the operation's record is durable, and postpones the request until then.
  private func recordBeforehand(
    _ action: String, by caller: Caller, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) -> Bool {
    let body =
      view.body.isEmpty || CallFraming.hasCallType(view) ? nil : String(decoding: view.body.prefix(512), as: UTF8.self)
    let (number, since) =
      connection.auditedRequests.removeValue(forKey: handle.rawValue)
      ?? (
        access.auditor.record(
          .clusterOperation, action, user: caller.user, address: connection.address, statement: body), now
      )
    guard access.auditor.queue.flushedNumber < number, now < since + Self.auditWait else { return true }
    connection.auditedRequests[handle.rawValue] = (number, since)
    postpone(view, handle, connection, session)
    return false
  }

  /// Returns the operation that lists the subscriptions which the caller may see.
  func subscriptionListing(_ view: RequestView, _ connection: Connection) -> Operation {
    let caller = caller(view, connection)
    let seesAll =
      caller.isAdministrator
      || AccessRule.subscriptionObservers.contains(where: access.lease.principal(caller.user).has)
    return seesAll ? .listSubscriptions(name: nil) : .feed(.listSubscriptions(owner: caller.user))
  }

  /// Returns why a stream that has begun must end: its credentials or its role are no longer valid, or it has lost a role
  /// that `rule` requires. The result is `awaitsPolicy` if that is not known yet.
  func revocation(of rule: AccessRule, _ view: RequestView, _ connection: Connection) -> Problem? {
    if let problem = identityProblem(view, connection) { return problem }
    guard !connection.cachedToken.isAdministrator else { return nil }
    guard access.lease.isValid(at: now) || rule != .tables && access.lease.isInGracePeriod(at: now) else {
      return access.lease.isCutOff(at: now) ? .noQuorum : .awaitsPolicy
    }
    return access.denial(by: rule, of: access.lease.principal(caller(view, connection).user))
  }

  /// Calls `resume` later if a stream's problem is `awaitsPolicy`. Returns whether it will.
  func postponeStream(after problem: Problem, _ connection: Connection, _ resume: @escaping () -> Void) -> Bool {
    problem == .awaitsPolicy
      && access.wait(at: now) { [unowned self] in
        guard !connection.isEnding else { return }
        resume()
        markDirty(connection)
      }
  }

  /// Processes the waiting requests again, and after a change of the policy checks the open sessions.
  func followAccess() {
    access.retryWaiting()
    guard access.takePolicyChange() else { return }
    for case let connection? in connections { connection.postgreSQL.map { checkCredentials($0, connection) } }
  }

  /// Passes a call of the row API to SQL's threads, with its user. The user is missing if the call was authorized for a table of
  /// the row API, which has been converted or replaced since.
  func run(_ call: SQLTableRequest, id: RequestID) {
    guard call.scope.user == nil, let request = call.client.flatMap({ pending[$0] }), !request.isUnrestricted
    else { return sqlTables.run(call, id: id) }
    guard let connection = connections[Int(request.slot)], connection.number == request.connection,
      let view = connection.transport.session?.request(request.stream), identityProblem(view, connection) == nil
    else {
      return inbox.put(
        .sqlTableReplied(id, Reply(Problem(.conflict, "The table has changed, and nothing was executed: retry."))))
    }
    var checked = call
    checked.scope.user = caller(view, connection).user
    sqlTables.run(checked, id: id)
  }

  /// Serves a call about the caller, tokens or the audit log.
  @inline(never) func run(
    _ call: AccessCall, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    var known = call
    if case .issueToken(let user, let lifetime, _) = call {
      known = .issueToken(user: user, lifetimeSeconds: lifetime, hasPassword: connection.cachedToken.hasPassword(view))
    }
    let (user, timeout) = (caller(view, connection).user, Router.timeoutMilliseconds(head) ?? Router.timeoutDefault)
    let request = PendingRequest(
      connection: connection.number, slot: Int32(connection.slot), kind: .other, isStream: false, stream: handle,
      startedAt: view.startedAt)
    func deliver(_ message: SessionThread.Message) {
      if case .replied(let reply) = message { respond(reply, to: request) }
    }
    if let problem = endOfService { return respond(problem, to: handle, session) }
    guard canStartStatement(view, connection),
      (try? sql.start(.statement, deliver: deliver) { [call = known] thread, engine, _ in
        thread.reply(
          AccessService(engine: engine, host: thread, user: user, timeout: .milliseconds(timeout)).serve(call))
      }) != nil
    else { return respond(.overloaded("too many SQL statements are running"), to: handle, session) }
    session.dropBody(handle)
  }
}

extension Route {
  /// The first operation that the request passes to the node, if any.
  fileprivate func firstOperation(typed: TypedRead?) -> Operation? {
    switch self {
    case .operation(let operation): operation
    case .stream(let query, _, _, _): typed.map(Operation.read) ?? .scan(query)
    case .feed(let options): .feed(.open(options))
    default: nil
    }
  }

  /// Whether the request changes the cluster outside any transaction.
  fileprivate func isClusterOperation(isRead: Bool) -> Bool {
    switch self {
    case .operation(.renewSnapshot), .operation(.subscription(.acknowledge)), .operation(.recover(lost: nil)): false
    case .operation(.feed(.subscribe)), .operation(.recover): true
    case .operation(let operation): operation.isWrite && ![.tables, .login].contains(operation.rule(in: nil))
    case .certificates, .encryption, .faults: !isRead
    default: false
    }
  }
}
