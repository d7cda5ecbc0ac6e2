import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSchema
import FSTables
import FSTransport

/// The result of routing a request.
package enum Route: Equatable {
  case operation(Operation)
  /// A scan that streams its rows as lines, up to `rowsMax` if that is set.
  case stream(ScanQuery, rowsMax: UInt64?, snapshot: Timestamp? = nil, transaction: StreamTransaction? = nil)
  /// A stream of shard lists for one table or all tables: one line now and one after each change.
  case watchShards(table: String?)
  /// A stream of changes.
  case feed(FeedOptions)
  /// A stream of the changes of some keys.
  indirect case watch(WatchRequest)
  indirect case sql(SQLRequest)
  indirect case access(AccessCall)
  indirect case restore(RestoreCall)
  indirect case check(CheckCall)
  /// Creates, fills or drops a table for a restore. Unlike `operation`, it may name SQL's stored tables.
  indirect case restoreStorage(Operation, key: IdempotencyKey?)
  case probe(Probe)
  /// The OpenAPI description.
  case openAPI
  /// A read or an update of this node's certificates.
  case certificates
  /// This node's measurements, and a CPU profile of it.
  case diagnostics(DiagnosticsQuery)
  case profile(seconds: Int)
  /// Accepts a jump of this node's wall clock.
  case confirmClock
  /// What blocks writers, holds back garbage collection or nears a limit, in the whole cluster.
  case warnings(snapshotAgeSeconds: UInt64)
  case encryption(EncryptionRequest)
  /// What another cluster needs in order to link to this one.
  case linkIdentity
  /// A change to the injected faults.
  case faults(FaultChange)
  /// The request was rejected before it reached the node. `allow` accompanies status 405.
  case rejected(Problem, allow: String? = nil)
}

/// The endpoints that need no authentication.
package enum Probe: Equatable, Sendable { case alive, ready, leader, metrics, console, root }

/// Maps a request's method, path, query and headers to an operation. The router knows only the shape of the API. The
/// node checks whether a table exists or a key is valid.
package enum Router {
  /// Returns the probe that `target` names, or nil if the target requires authentication.
  package static func probe(_ target: UnsafeRawBufferPointer) -> Probe? {
    if target.count >= 4, target.part(0, 4).equals("/v1/") { return nil }
    let path = target.part(0, target.offset(of: UInt8(ascii: "?")))
    if path.equals("/healthz") { return .alive }
    if path.equals("/readyz") { return .ready }
    if path.equals("/leaderz") { return .leader }
    if path.equals("/metrics") { return .metrics }
    if path.equals("/") { return .root }
    return ConsoleFile.isConsolePath(path) ? .console : nil
  }

  package static func route(_ head: RequestHead) -> Route {
    if let problem = checkHeaders(head) { return .rejected(problem) }
    if let probe = probe(head.target) {
      return head.method == .get || head.method == .head ? .probe(probe) : notAllowed("GET, HEAD")
    }
    let target = Target(head.target)
    guard target.isWellFormed, target.count >= 2, target[0].equals("v1") else { return unknownPath(head) }
    return applyHeaders(head, to: routePath(head, target))
  }

  /// Adds the transaction, the read mode and the idempotency key that the headers or a call's metadata name.
  @inline(__always) static func applyHeaders(_ head: RequestHead, to route: consuming Route) -> Route {
    if head.transaction != nil || head.lock != nil { return TransactionRoutes.join(head, route) }
    if let read = head.read, !read.equals("linearizable") {
      route = read.equals("follower") ? asFollowerRead(route) : atSnapshot(read, route)
    }
    guard let key = head.idempotencyKey else { return route }
    return once(key, head, route)
  }

  private static func routePath(_ head: RequestHead, _ target: Target) -> Route {
    let collection = target[1]
    if collection.equals("tables") { return tables(head, target) }
    if collection.equals("snapshots") { return SnapshotRoutes.route(head, target) }
    if collection.equals("transactions") { return TransactionRoutes.route(head, target) }
    if collection.equals("leases") { return ClientLeaseRoutes.route(head, target) }
    if collection.equals("bookmarks") || collection.equals("subscriptions") {
      return ChangeRoutes.bookmarks(head, target)
    }
    if collection.equals("replication") { return ReplicationRoutes.route(head, target) }
    if collection.equals("encryption") { return EncryptionRoutes.route(head, target) ?? unknownPath(head) }
    if collection.equals("clock") { return ClockReport.route(head, target) ?? unknownPath(head) }
    if collection.equals("upgrade") { return UpgradeRoutes.route(head, target) }
    if collection.equals("settings") { return SettingsRoutes.route(head, target) ?? unknownPath(head) }
    if collection.equals("restore") { return RestoreRoutes.route(head, target) ?? unknownPath(head) }
    if collection.equals("check") { return CheckCall.route(head, target) ?? unknownPath(head) }
    if collection.equals("join") {
      return .rejected(Problem(.forbidden, "This path requires a token from `fscluster token --join`."))
    }
    guard target.count == 2 else { return AccessRoutes.route(head, target) ?? deepPath(head, target) }
    if collection.equals("lookup") { return LookupRoutes.divided(posted(head, target) { .lookup(body: $0) }) }
    if collection.equals("batch") { return posted(head, target) { .batch(body: $0) } }
    if collection.equals("sql") { return SQLRequest.route(head, target) }
    if collection.equals("changes") { return ChangeRoutes.feed(head, target) }
    if collection.equals("watch") { return ChangeRoutes.watch(head, target) }
    if collection.equals("revocations") { return revocation(head, target) }
    if collection.equals("cluster") { return bodiless(head, target, .clusterStatus) }
    if collection.equals("nodes") { return bodiless(head, target, .nodesStatus) }
    if collection.equals("shards") { return shards(head, target) }
    if collection.equals("jobs") { return bodiless(head, target, .listJobs(.running)) }
    if collection.equals("events") { return bodiless(head, target, .listJobs(.ended)) }
    if collection.equals("members") { return MemberRoutes.changed(head, target) }
    if collection.equals("recovery") { return MemberRoutes.recovery(head, target) }
    if collection.equals("diagnostics") { return DoctorRoutes.report(head, target) }
    if collection.equals("warnings") { return DiagnosticRoutes.warnings(head, target) }
    if collection.equals("profile") { return DoctorRoutes.profile(head, target) }
    if collection.equals("faults") { return FaultRoutes.route(head, target) }
    if collection.equals("certificates") { return certificates(head, target) }
    if collection.equals("openapi.json") { return openAPI(head, target) }
    return AccessRoutes.route(head, target) ?? unknownPath(head)
  }

  // MARK: - /v1/tables

  private static func tables(_ head: RequestHead, _ target: Target) -> Route {
    switch target.count {
    case 2: return allTables(head, target)
    case 3: return oneTable(head, target)
    case 4 where target[3].equals("rows"): return rows(head, target)
    case 5 where target[3].equals("rows"): return rowInPath(head, target)
    case 4 where target[3].equals("row"): return rowInQuery(head, target)
    case 5 where target[3].equals("row") && target[4].equals("increment"):
      return ComputedWriteRoutes.increment(head, target)
    case 6 where target[3].equals("rows") && target[5].equals("increment") && head.method == .post:
      return ComputedWriteRoutes.increment(head, target)
    case 6... where target[3].equals("rows"):
      return .rejected(
        Problem(.notFound, "A key must be one path segment. Encode `/` in a key as %2F, or use …/row?key=JSON."))
    default: return unknownPath(head)
    }
  }

  private static func allTables(_ head: RequestHead, _ target: Target) -> Route {
    switch head.method {
    case .get, .head: return bodiless(head, target, .listTables)
    case .post: return posted(head, target) { .createTable(body: $0) }
    default: return notAllowed("GET, HEAD, POST")
    }
  }

  private static func oneTable(_ head: RequestHead, _ target: Target) -> Route {
    guard let name = decodedText(target[2]) else { return .rejected(.badEncoding) }
    switch head.method {
    case .get, .head: return bodiless(head, target, .describeTable(name))
    case .delete:
      if let problem = noBody(head) ?? noCondition(head) { return .rejected(problem) }
      do throws(Problem) { try checkConfirmation(target, table: name) } catch { return .rejected(error) }
      return .operation(.dropTable(name))
    case .patch:
      if let problem = checkJSONCall(head, target) { return .rejected(problem) }
      return .operation(.alterTable(name, body: Array(head.body)))
    default: return notAllowed("GET, HEAD, DELETE, PATCH")
    }
  }

  private static func rows(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .get || head.method == .head else { return ComputedWriteRoutes.rows(head, target) }
    guard let name = decodedText(target[2]) else { return .rejected(.badEncoding) }
    if let problem = noBody(head) ?? noCondition(head) { return .rejected(problem) }
    do throws(Problem) {
      let query = try scanQuery(target, table: name)
      let wantsLines = head.accept?.containsIgnoringCase("application/x-ndjson") ?? false
      return wantsLines ? .stream(query, rowsMax: try streamLimit(query)) : .operation(.scan(query))
    } catch { return .rejected(error) }
  }

  /// `/v1/tables/{table}/rows/{key}`
  private static func rowInPath(_ head: RequestHead, _ target: Target) -> Route {
    guard let table = decodedText(target[2]) else { return .rejected(.badEncoding) }
    guard !URLText.isEmptyOrDotSegment(target[4]) else { return .rejected(.keyNotInPath) }
    let path = RowPath(table: table, key: Array(target[4]))
    do throws(Problem) {
      switch head.method {
      case .get, .head: return try readRow(head, path, columns: try onlyColumns(target))
      case .put, .patch, .delete:
        if let problem = noQuery(target) { throw problem }
        return try writeRow(head, path)
      default: return notAllowed(rowMethods)
      }
    } catch { return .rejected(error) }
  }

  /// `/v1/tables/{table}/row?key=JSON`
  @inline(never) private static func rowInQuery(_ head: RequestHead, _ target: Target) -> Route {
    let isRead = head.method == .get || head.method == .head
    guard isRead || [.put, .patch, .delete].contains(head.method) else { return notAllowed(rowMethods) }
    guard let table = decodedText(target[2]) else { return .rejected(.badEncoding) }
    do throws(Problem) {
      let (key, columns) = try rowQuery(target, takesColumns: isRead)
      let path = RowPath(table: table, key: key)
      return isRead ? try readRow(head, path, columns: columns) : try writeRow(head, path)
    } catch { return .rejected(error) }
  }

  private static let rowMethods = "GET, HEAD, PUT, PATCH, DELETE"

  @inline(__always)
  private static func readRow(_ head: RequestHead, _ path: RowPath, columns: [UInt8]?) throws(Problem) -> Route {
    if let problem = noBody(head) ?? checkReadCondition(head) { throw problem }
    return .operation(.get(path, columns: columns))
  }

  /// Routes a PUT, PATCH or DELETE of a row.
  @inline(__always) private static func writeRow(_ head: RequestHead, _ path: RowPath) throws(Problem) -> Route {
    if let problem = head.method == .delete ? noBody(head) : notJSON(head) { throw problem }
    let condition = try condition(head)
    switch head.method {
    case .put: return .operation(.put(path, body: Array(head.body), condition))
    case .patch: return .operation(.patch(path, body: Array(head.body), condition))
    default: return .operation(.delete(path, condition))
    }
  }

  // MARK: - The rest of /v1

  /// Routes paths with three or more segments outside `/v1/tables`.
  private static func deepPath(_ head: RequestHead, _ target: Target) -> Route {
    if target[1].equals("shards"), target.count == 4, let route = JobRoutes.shard(head, target) { return route }
    if target[1].equals("nodes"), target.count == 4, target[3].equals("drain") { return JobRoutes.drain(head, target) }
    if target[1].equals("nodes"), target.count == 4, target[3].equals("metrics") {
      return DiagnosticRoutes.report(.metrics, head, target)
    }
    if target[1].equals("nodes"), target.count == 4, target[3].equals("watches") {
      return DiagnosticRoutes.report(.watches, head, target)
    }
    if target[1].equals("nodes"), target.count == 4, target[3].equals("traffic") {
      return DiagnosticRoutes.report(.trafficHistory, head, target)
    }
    if target[1].equals("jobs"), target.count == 3 { return JobRoutes.job(head, target) }
    if target[1].equals("nodes"), target.count == 3 { return MemberRoutes.node(head, target) }
    if target[1].equals("members"), target.count == 3, target[2].equals("change") {
      return MemberRoutes.cancelled(head, target)
    }
    return unknownPath(head)
  }

  static func bodiless(_ head: RequestHead, _ target: Target, _ operation: Operation) -> Route {
    let isDelete = operation.isWrite
    guard isDelete || head.method == .get || head.method == .head else { return notAllowed("GET, HEAD") }
    if let problem = noBody(head) ?? noQuery(target) ?? noCondition(head) { return .rejected(problem) }
    return .operation(operation)
  }

  private static func openAPI(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .get || head.method == .head else { return notAllowed("GET, HEAD") }
    if let problem = noBody(head) ?? noQuery(target) ?? noCondition(head) { return .rejected(problem) }
    return .openAPI
  }

  private static func certificates(_ head: RequestHead, _ target: Target) -> Route {
    guard [.get, .head, .put].contains(head.method) else { return notAllowed("GET, HEAD, PUT") }
    let problem = head.method == .put ? notJSON(head) : noBody(head)
    if let problem = problem ?? noQuery(target) ?? noCondition(head) { return .rejected(problem) }
    return .certificates
  }

  private static func posted(
    _ head: RequestHead, _ target: Target, _ operation: ([UInt8]) -> Operation
  ) -> Route {
    guard head.method == .post else { return notAllowed("POST") }
    if let problem = checkJSONCall(head, target) { return .rejected(problem) }
    return .operation(operation(Array(head.body)))
  }

  /// Validates a call that takes a JSON body but no query and no condition.
  static func checkJSONCall(_ head: RequestHead, _ target: Target) -> Problem? {
    notJSON(head) ?? noQuery(target) ?? noCondition(head)
  }

  private static func revocation(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .post else { return notAllowed("POST") }
    if let problem = checkJSONCall(head, target) { return .rejected(problem) }
    do throws(Problem) {
      let fields = try FlatObject(head.body, names: ["kind", "serial"])
      let kind: Revocation.Kind
      switch fields["kind"] {
      case "token": kind = .token
      case "certificate": kind = .certificate
      default: throw Problem(.invalidArgument, "`kind` must be `token` or `certificate`.")
      }
      guard let serial = fields["serial"], !serial.isEmpty, serial.utf8.count <= 128 else {
        throw Problem(.invalidArgument, "`serial` must be the serial of the token or certificate, 1 to 128 bytes.")
      }
      return .operation(.revoke(kind: kind, serial: serial))
    } catch { return .rejected(error) }
  }

  private static func shards(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .get || head.method == .head else { return notAllowed("GET, HEAD") }
    if let problem = noBody(head) ?? noCondition(head) { return .rejected(problem) }
    do throws(Problem) {
      let (table, watches) = try shardsQuery(target)
      return watches && head.method == .get ? .watchShards(table: table) : .operation(.listShards(table: table))
    } catch { return .rejected(error) }
  }

  private static func unknownPath(_ head: RequestHead) -> Route {
    .rejected(Problem(.notFound, "Unknown path `\(head.target.text)`. All paths begin with /v1/."))
  }

  static func notAllowed(_ methods: String) -> Route {
    .rejected(Problem(.methodNotAllowed, "This path takes \(methods)."), allow: methods)
  }
}

extension Problem {
  static let keyNotInPath = Problem(
    .invalidKey,
    "The keys `.` and `..` and the empty key cannot be in a path, because clients and proxies rewrite such paths. "
      + "Give the key as JSON in the query: …/row?key=%22..%22.")
}
