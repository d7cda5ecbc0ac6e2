import FSAPI
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables
import FSTransport

/// Applies the decisions of `AccessControl` to HTTP requests and gRPC calls, and writes their audit records.
///
/// A request that cannot be decided yet is postponed: it stays in its stream, and `HTTPHandler.resume` processes it again from the
/// start.
final class RequestAuthorizer {
  private let node: Node
  private let clock: TurnClock
  private let availability: Availability
  private let connections: ConnectionTable
  private let access: AccessControl
  private let identities: CredentialChecker
  private let replies: ReplyWriter

  init(
    node: Node, clock: TurnClock, availability: Availability, connections: ConnectionTable, access: AccessControl,
    identities: CredentialChecker, replies: ReplyWriter
  ) {
    self.node = node
    self.clock = clock
    self.availability = availability
    self.connections = connections
    self.access = access
    self.identities = identities
    self.replies = replies
  }

  private var now: Instant { clock.now }

  /// The longest time that an operation waits for its audit record to become durable, unless auditing fails closed.
  private static let auditWait = Nanoseconds.seconds(1)

  private var cannotReadPolicy: Bool { access.lease.isCutOff(at: now) || !node.knowsSystemLeader }

  /// Handles an authenticated request on a connection that is not admitted yet: its first one, or any one in the reserve.
  /// If the result is false, the request has been rejected.
  @inline(never)
  func admit(_ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) -> Bool {
    connection.isAuthenticated = true
    connection.firstUser = identities.user(view, connection)
    if availability.isDraining { session.drain() }
    if connection.isInReserve, connections.reachedConnectionLimit != nil, connections.reserve.admitsOperatorRequest,
      ConnectionReserve.serves(view, isSuperuser: identities.isSuperuser(view, connection))
    {
      return true
    }
    guard !connections.admit(connection) else { return true }
    session.drain()
    replies.respond(.overloaded("it has no capacity for another connection"), to: handle, session)
    return false
  }

  /// Processes a request again later, unless its deadline has passed.
  func postpone(_ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    let timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(RequestHead(view)) ?? Router.timeoutDefault)
    guard now < view.startedAt + timeout else {
      return replies.respond(cannotReadPolicy ? .noQuorum : .deadlinePassed(executed: false), to: handle, session)
    }
    let isWaiting = access.wait(.request(handle, connection, session), at: now)
    if !isWaiting {
      replies.respond(.overloaded("too many requests are waiting to be authorized"), to: handle, session)
    }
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
      access.lease.isValid(at: now)
    {
      if access.allowsDirectly(operation, principal) { return true }
      if !connection.cachedToken.isAdministrator, leavesToSQL(operation, of: principal.name, &scope) { return true }
    }
    return decide(route, typed: typed, &scope, view, handle, connection, session)
  }

  /// Decides like `decide` about a get or a put that the user's access lists do not allow directly.
  @inline(never) private func leavesToSQL(_ operation: Operation, of user: String, _ scope: inout TableScope?)
    -> Bool
  {
    switch operation {
    case .get, .put: guard operation.rule(in: nil) == .tables else { return false }
    default: return false
    }
    scope = TableScope()
    scope?.user = user
    return true
  }

  @inline(never) private func decide(
    _ route: Route, typed: TypedRead?, _ scope: inout TableScope?, _ view: RequestView, _ handle: StreamHandle,
    _ connection: Connection, _ session: ServerSession
  ) -> Bool {
    guard Router.probe(view.path) == nil else { return true }
    let caller = identities.caller(view, connection)
    let isRead = view.method == .get || view.method == .head
    let rule = route.rule(in: scope, isRead: isRead)
    let operation = route.firstOperation(typed: typed)
    if case .restoreStorage = route { scope = .storage }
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
      replies.respond(problem, to: handle, session)
    case .allowed(let allowed):
      if access.isAuditing {
        if access.failsClosed(for: caller.user), !access.auditor.queue.isHealthy {
          replies.respond(.auditUnavailable, to: handle, session)
          return false
        }
        access.auditor.recordOnce(
          .login, connection.cachedToken.method(view), user: caller.user, address: connection.address)
        if scope == .storage {
          access.auditor.recordOnce(
            .tableAccess, operation?.isWrite == true ? "write stored tables" : "read stored tables", user: caller.user,
            address: connection.address)
        }
        if route.isClusterOperation(isRead: isRead),
          !recordBeforehand(action, by: caller, view, handle, connection, session)
        {
          return false
        }
      }
      scope = allowed
      if view.header(.authorization) != nil, access.lease.principal(caller.user).role?.canLogIn == true {
        connection.cachedToken.principal = access.lease.principal(caller.user)
        connection.cachedToken.principalGeneration = access.lease.generation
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

  /// Returns true once the operation's record is durable, and postpones the request until then. If the record cannot be written,
  /// the request proceeds, or is rejected if auditing fails closed.
  private func recordBeforehand(
    _ action: String, by caller: Caller, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) -> Bool {
    let hasToken = Self.auditedPath(view) == "/v1/replication/witness"
    let body =
      view.body.isEmpty || hasToken || CallFraming.hasCallType(view)
      ? nil : String(decoding: view.body.prefix(512), as: UTF8.self)
    let (number, since) =
      connection.auditedRequests.removeValue(forKey: handle.rawValue)
      ?? (
        access.auditor.record(
          .clusterOperation, action, user: caller.user, address: connection.address, statement: body), now
      )
    let failsClosed = access.failsClosed(for: caller.user)
    switch access.auditor.queue.durability(of: number) {
    case .pending where failsClosed || now < since + Self.auditWait:
      connection.auditedRequests[handle.rawValue] = (number, since)
      postpone(view, handle, connection, session)
    case .failed where failsClosed: replies.respond(.auditUnavailable, to: handle, session)
    case .durable, .pending, .failed: return true
    }
    return false
  }

  /// Returns the operation that lists the subscriptions which the caller may see.
  func subscriptionListing(_ view: RequestView, _ connection: Connection) -> Operation {
    let caller = identities.caller(view, connection)
    let seesAll =
      caller.isAdministrator
      || AccessRule.subscriptionObservers.contains(where: access.lease.principal(caller.user).has)
    return seesAll ? .listSubscriptions(name: nil) : .feed(.listSubscriptions(owner: caller.user))
  }

  /// Whether the report for an authorized request may have the keys of rows. As in the diagnostics, only a superuser gets them.
  func showsRowKeys(_ view: RequestView, _ connection: Connection) -> Bool {
    let caller = identities.caller(view, connection)
    return caller.isAdministrator || access.lease.principal(caller.user).isSuperuser
  }

  /// Returns the user of a request for a table's shards, unless the policy alone allows it. `isNamedStorage` says whether the
  /// name certainly is that of the table's storage, which then has the access list.
  func uncheckedViewer(of table: String, isNamedStorage: Bool, _ view: RequestView, _ connection: Connection) -> String?
  {
    let caller = identities.caller(view, connection)
    guard !caller.isAdministrator else { return nil }
    let principal = access.lease.principal(caller.user)
    if AccessRule.shardObservers.contains(where: principal.has) { return nil }
    guard isNamedStorage, principal.hasAnyPrivilege(onTypedStorage: table) else { return caller.user }
    return TableGate(typedStorage: table).requirements(.select, on: .whole).allSatisfy(principal.meets)
      ? nil : caller.user
  }

  /// Removes the bounds from a redirection to a shard of typed storage, unless the caller may read its keys. The node redirects such a
  /// call without knowing its role. For other storage, a session has decided.
  @inline(never) func hideBounds(in reply: inout Reply, _ handle: StreamHandle, _ connection: Connection) {
    guard let redirection = reply.problem?.redirection, let shard = redirection.shard else { return }
    if let table = node.catalog.table(of: shard) {
      if StorageName.isStored(table.name) { return }
      if let view = connection.transport.session?.request(handle), identities.problem(view, connection) == nil,
        uncheckedViewer(of: table.name, isNamedStorage: true, view, connection) == nil
      {
        return
      }
    }
    reply.problem?.redirection = Redirection(shard: nil, epoch: redirection.epoch)
  }

  /// Removes the key of a conflict unless the caller is a superuser. The node commits a transaction without knowing its role's privileges.
  func hideConflictingKey(in reply: inout Reply, _ handle: StreamHandle, _ connection: Connection) {
    guard reply.problem?.hasConflictingKey == true else { return }
    if let view = connection.transport.session?.request(handle), identities.problem(view, connection) == nil,
      showsRowKeys(view, connection)
    {
      return
    }
    reply.problem?.hideConflictingKey()
  }

  /// Returns why a stream that has begun must end: its credentials or its role are no longer valid, or it has lost a role
  /// that `rule` requires. The result is `awaitsPolicy` if that is not known yet.
  func revocation(of rule: AccessRule, _ view: RequestView, _ connection: Connection) -> Problem? {
    if let problem = identities.problem(view, connection) { return problem }
    guard !connection.cachedToken.isAdministrator else { return nil }
    guard access.lease.isValid(at: now) || rule != .tables && access.lease.isInGracePeriod(at: now) else {
      return access.lease.isCutOff(at: now) ? .noQuorum : .awaitsPolicy
    }
    return access.denial(by: rule, of: access.lease.principal(identities.caller(view, connection).user))
  }

  /// Calls `resume` later if a stream's problem is `awaitsPolicy`. Returns whether it will.
  func postponeStream(after problem: Problem, _ connection: Connection, _ resume: @escaping () -> Void) -> Bool {
    problem == .awaitsPolicy
      && access.wait(at: now) { [unowned self] in
        guard !connection.isEnding else { return }
        resume()
        connections.markDirty(connection)
      }
  }
}

extension Route {
  /// The first operation that the request passes to the node, if any.
  fileprivate func firstOperation(typed: TypedRead?) -> Operation? {
    switch self {
    case .operation(let operation): operation
    case .stream(let query, _, _, _): typed.map(Operation.read) ?? .scan(query)
    case .feed(let options): .feed(.open(options))
    case .watch(let request): .feed(.open(request.options))
    case .restoreStorage(let operation, _): operation
    case .watchShards, .access, .sql, .probe, .openAPI, .rejected, .certificates, .encryption, .diagnostics,
      .linkIdentity, .confirmClock,
      .warnings, .faults, .profile, .restore, .check:
      nil
    }
  }

  /// Whether the request changes the cluster outside any transaction.
  fileprivate func isClusterOperation(isRead: Bool) -> Bool {
    switch self {
    case .operation(.renewSnapshot), .operation(.subscription(.acknowledge)), .operation(.recover(nil, _)): false
    case .operation(.subscription(.recordBackup)): false
    case .operation(.feed(.subscribe)), .operation(.recover): true
    case .operation(let operation): operation.isWrite && ![.tables, .login].contains(operation.rule(in: nil))
    case .certificates, .encryption, .faults, .confirmClock: !isRead
    case .restore(let call): call.step == .begin
    case .check(.start), .check(.dropStorage): true
    default: false
    }
  }
}
