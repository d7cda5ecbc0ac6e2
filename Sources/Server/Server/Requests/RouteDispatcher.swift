import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables
import FSTransport

/// The steps that HTTP requests and gRPC calls have in common: authentication, authorization, and the choice of a handler.
///
/// An operation goes to the node through `RequestSubmitter`, and every other route to the handler of its feature. A request that does
/// not authenticate as a client's may still be one of a joining node or of a linked cluster.
final class RouteDispatcher {
  private let node: Node
  private let clock: TurnClock
  private let log: ThrottledLog
  private let authenticator: Authenticator
  private let access: AccessControl
  private let identities: CredentialChecker
  private let authorizer: RequestAuthorizer
  private let replies: ReplyWriter
  private let submitter: RequestSubmitter
  private let laneRequests: LaneRequests
  private let scans: ScanHandler
  private let watches: ShardWatchHandler
  private let feeds: FeedHandler
  private let keyWatches: KeyWatchHandler
  private let sql: any SQLHandlers
  private let joins: JoinHandler
  private let replication: ReplicationHandler
  private let certificates: CertificateHandler
  private let doctor: DoctorHandler
  private let encryption: EncryptionHandler
  private let probes: ProbeHandler
  private let names: NameService
  /// The setting `faults`.
  private let allowsFaults: Bool

  init(
    node: Node, clock: TurnClock, log: ThrottledLog, authenticator: Authenticator, access: AccessControl,
    identities: CredentialChecker, authorizer: RequestAuthorizer, replies: ReplyWriter, submitter: RequestSubmitter,
    laneRequests: LaneRequests, scans: ScanHandler, watches: ShardWatchHandler, feeds: FeedHandler,
    keyWatches: KeyWatchHandler, sql: any SQLHandlers, joins: JoinHandler, replication: ReplicationHandler,
    certificates: CertificateHandler, doctor: DoctorHandler, encryption: EncryptionHandler, probes: ProbeHandler,
    names: NameService, allowsFaults: Bool
  ) {
    self.node = node
    self.clock = clock
    self.log = log
    self.authenticator = authenticator
    self.access = access
    self.identities = identities
    self.authorizer = authorizer
    self.replies = replies
    self.submitter = submitter
    self.laneRequests = laneRequests
    self.scans = scans
    self.watches = watches
    self.feeds = feeds
    self.keyWatches = keyWatches
    self.sql = sql
    self.joins = joins
    self.replication = replication
    self.certificates = certificates
    self.doctor = doctor
    self.encryption = encryption
    self.probes = probes
    self.names = names
    self.allowsFaults = allowsFaults
  }

  /// Handles `expect: 100-continue`: asks for the body, unless the headers alone show that the request will be rejected.
  @inline(never)
  func handleExpectContinue(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard let view = session.request(handle) else { return }
    guard !CallFraming.hasCallType(view), let (problem, allow) = rejectionByHeaders(view, connection) else {
      return session.sendContinue(handle)
    }
    session.declineBody(handle)
    replies.respond(problem, allow: allow, to: handle, session)
  }

  private func rejectionByHeaders(_ view: RequestView, _ connection: Connection) -> (Problem, allow: String?)? {
    let head = RequestHead(view)
    // Checking these may have to wait, which only a complete request can.
    if view.header(.authorization).map(StoredCredentials.concerns) == true { return nil }
    if Router.probe(head.target) == nil, let problem = identities.problem(view, connection) {
      return authenticator.restrictedToken(problem, connection.cachedToken) == nil ? (problem, nil) : nil
    }
    if let problem = Router.checkHeaders(head) { return (problem, nil) }
    // The router reads some bodies, so its status 400 may only mean that the body has not arrived yet.
    if case .rejected(let problem, let allow) = Router.route(head), problem.code.status != 400 {
      return (problem, allow)
    }
    return submitter.overload(.write, connection).map { ($0, nil) }
  }

  /// Authenticates a request. If the result is false, the request has already been handled.
  @inline(__always) func authenticate(
    _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) -> Bool {
    if let problem = identities.problem(view, connection) {
      handleRejection(problem, view, handle, connection, session)
      return false
    }
    return connection.isAdmitted || authorizer.admit(view, handle, connection, session)
  }

  @inline(never) private func handleRejection(
    _ problem: Problem, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) {
    if problem == .awaitsPolicy { return authorizer.postpone(view, handle, connection, session) }
    if joins.serve(problem, view, handle, connection, session) { return }
    if replication.serve(problem, view, handle, connection, session) { return }
    if access.isAuditing, let header = view.header(.authorization) {
      let user = StoredCredentials.basic(header)?.user ?? ""
      access.auditor.record(.loginFailed, problem.detail, user: user, address: connection.address)
    }
    replies.respond(problem, to: handle, session)
  }

  /// Authorizes a routed request and starts it. If the route is a stream of rows, `typed` replaces its query. Returns false if
  /// the request was denied or postponed.
  @inline(__always) @discardableResult func dispatch(
    _ route: consuming Route, typed: TypedRead? = nil, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle,
    _ connection: Connection, _ session: ServerSession
  ) -> Bool {
    var scope = view.scope
    if let lease = scope?.lease, rejects(route, attachingTo: lease, handle, session) { return false }
    guard authorizer.authorize(route, typed: typed, &scope, view, handle, connection, session) else { return false }
    if head.method != .get, rejectsChangeOfStorage(route, view, handle, session) { return false }
    start(route, typed: typed, in: scope, head, view, handle, connection, session)
    return true
  }

  @inline(never) private func rejects(
    _ route: Route, attachingTo lease: ClientLeaseID, _ handle: StreamHandle, _ session: ServerSession
  ) -> Bool {
    guard let problem = ClientLeaseRoutes.rejection(of: route, attachingTo: lease) else { return false }
    replies.respond(problem, to: handle, session)
    return true
  }

  @inline(never) private func rejectsChangeOfStorage(
    _ route: Route, _ view: RequestView, _ handle: StreamHandle, _ session: ServerSession
  ) -> Bool {
    guard case .operation(let operation) = route else { return false }
    if case .createTable = operation, view.scope != .storage, operation.joinsReservedGroup {
      replies.respond(Problem(Sharding.reservedGroup, of: operation), to: handle, session)
      return true
    }
    guard operation.changesStoredTable else { return false }
    // Other schemas have no stored tables. With fault injection, a test may damage them.
    guard view.scope == nil || view.scope == .storage && !allowsFaults else { return false }
    replies.respond(.storedTableIsReadOnly, to: handle, session)
    return true
  }

  @inline(__always) private func start(
    _ route: consuming Route, typed: TypedRead?, in scope: TableScope?, _ head: RequestHead, _ view: RequestView,
    _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) {
    if let read = head.read, let problem = replication.standbyRejection(ofRead: read) {
      return replies.respond(problem, to: handle, session)
    }
    switch route {
    case .operation(.pinSnapshot(_, let milliseconds, _)):
      let user = identities.user(view, connection)
      submitter.submit(
        .pinSnapshot(owner: user, milliseconds: milliseconds), head, view.startedAt, handle, connection, session)
    case .operation(.idempotent(var key, let write)):
      key.user = identities.user(view, connection)
      submitter.submit(
        Operation.idempotent(key, write).scoped(scope), head, view.startedAt, handle, connection, session)
    case .operation(.transaction(var call)):
      if call.action == .list { return listTransactions(view, handle, connection) }
      call.user = identities.user(view, connection)
      if case .begin(let isolation, let isReadOnly, _) = call.action {
        call.action = .begin(
          isolation, isReadOnly: isReadOnly, now: DateTime(microseconds: Int64(clock.wallSeconds) * 1_000_000))
      }
      submitter.submit(Operation.transaction(call).scoped(scope), head, view.startedAt, handle, connection, session)
    case .operation(.feed(.subscribe(let name, let table, _, _))):
      let user = identities.user(view, connection)
      let owner = String(decoding: user.utf8.prefix(TableLimits.pinOwnerBytesMax - 3), as: UTF8.self)
      submitter.submit(
        Operation.feed(.subscribe(name: name, table: table, owner: owner)).scoped(scope), head, view.startedAt,
        handle, connection, session)
    case .operation(.clientLease(var call)):
      if call.owner != nil { call.owner = identities.user(view, connection) }
      submitter.submit(.clientLease(call), head, view.startedAt, handle, connection, session)
    case .operation(.listSubscriptions(nil)):
      submitter.submit(
        authorizer.subscriptionListing(view, connection), head, view.startedAt, handle, connection, session)
    case .operation(.subscription(.recordBackup(let name, let kind, let outcome, let destination))):
      let operation = Operation.subscription(.recordBackup(name: name, kind, outcome, destination: destination))
      if let problem = BackupRoutes.rejection(of: operation, by: node.catalog) {
        return replies.respond(problem, to: handle, session)
      }
      submitter.submit(operation, head, view.startedAt, handle, connection, session)
    case .operation(.listShards(let table)):
      names.submit(.listShards(table: table), head, view, handle, connection, session)
    case .operation(.job(let job)): names.submit(.job(job), head, view, handle, connection, session)
    case .operation(var operation):
      if let scope { operation = operation.scoped(scope) }
      submitter.submit(operation, head, view.startedAt, handle, connection, session)
    case .stream where !view.allowsStreaming, .watchShards where !view.allowsStreaming,
      .feed where !view.allowsStreaming, .watch where !view.allowsStreaming, .sql where !view.allowsStreaming:
      replies.respond(.streamOverHTTP10, to: handle, session)
    case .stream(let query, let rowsMax, let snapshot, var transaction):
      transaction?.user = identities.user(view, connection)
      let timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault)
      let stream = RowStream(
        query: query, rowsLeft: rowsMax, timeout: timeout, snapshot: snapshot, transaction: transaction,
        isDirect: head.route != nil, typed: typed, scope: view.scope)
      scans.open(stream, handle, connection, session)
    case .watchShards(let table):
      watches.open(of: table, for: identities.claimant(view, connection), head, handle, connection, session)
    case .feed(var options):
      options.user = identities.user(view, connection)
      // Only a backup may read the stored tables.
      let claimant = scope == .storage ? Claimant(options.user, .system) : identities.claimant(view, connection)
      feeds.open(options, in: scope, for: claimant, head, handle, connection, session)
    case .watch(let request): keyWatches.open(request, in: scope, head, view, handle, connection, session)
    case .sql(let request): sql.serve(request, head, view, handle, connection, session)
    case .access(let call): sql.serve(call, head, view, handle, connection, session)
    case .restore(let call): sql.serve(call, head, view, handle, connection, session)
    case .check(let call): sql.serve(call, head, view, handle, connection, session)
    case .restoreStorage(let operation, var key):
      key?.user = identities.user(view, connection)
      let write: Operation = key.map { .idempotent($0, operation) } ?? operation
      submitter.submit(.scoped(.storage, write), head, view.startedAt, handle, connection, session)
    case .probe(let probe): probes.serve(probe, handle, connection, session)
    case .openAPI: describeAPI(to: handle, connection, session)
    case .linkIdentity: replication.describeIdentity(to: handle, session)
    case .certificates: certificates.serve(view, handle, connection, session)
    case .diagnostics(let query): doctor.report(query, handle, connection, session)
    case .profile(let seconds): doctor.startProfile(seconds: seconds, handle, connection)
    case .confirmClock:
      laneRequests.serveInFirstLane(handle, connection) { server, _ in ClockReport(node: server.node).confirmJump() }
    case .warnings(let seconds): sql.serveWarnings(snapshotAgeSeconds: seconds, handle, connection)
    case .encryption(let request): encryption.serve(request, handle, connection)
    case .faults(let change):
      guard allowsFaults else { return replies.respond(.faultsAreOff, to: handle, session) }
      log.write(.warning, "fault injection changed", change.fields)
      let apply: @Sendable (Server) -> Void = { server in
        server.faults?.apply(change)
        if server.lanes.isFirst, let trap = change.trap { server.lanes.group.sql.inject(trap) }
      }
      laneRequests.respond(to: handle, connection, gathering: apply) { _ in Reply(outcome: .done) }
    case .rejected(let problem, let allow): replies.respond(problem, allow: allow, to: handle, session)
    }
  }

  @inline(never)
  private func describeAPI(to handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    if let problem = submitter.overload(.read, connection) { return replies.respond(problem, to: handle, session) }
    replies.respond(Reply(outcome: .result, body: Array(openAPIDescription.utf8)), to: handle, session)
  }

  @inline(never) private func listTransactions(_ view: RequestView, _ handle: StreamHandle, _ connection: Connection) {
    let showsKeys = authorizer.showsRowKeys(view, connection)
    laneRequests.respond(to: handle, connection, reportsTables: true, gathering: { $0.node.transactionListJSON }) {
      let report = LaneReports.merge($0)
      guard !showsKeys else { return Reply(outcome: .result, body: report) }
      var body: [UInt8] = []
      (report.withUnsafeBytes { try? JSONValue(parsing: $0) } ?? .null).withoutKeys.append(to: &body)
      return Reply(outcome: .result, body: body)
    }
  }
}

extension JSONValue {
  /// The report with null in each member `key`.
  fileprivate var withoutKeys: JSONValue {
    switch self {
    case .array(let elements): .array(elements.map(\.withoutKeys))
    case .object(let members):
      .object(members.map { Member(name: $0.name, value: $0.name == "key" ? .null : $0.value.withoutKeys) })
    default: self
    }
  }
}

extension Problem {
  static let streamOverHTTP10 = Problem(
    .invalidArgument,
    "Streams require HTTP/1.1 or HTTP/2, because HTTP/1.0 cannot signal that a stream failed. "
      + "In nginx, set `proxy_http_version 1.1`. A scan without `accept: application/x-ndjson` returns pages instead.")
}
