import FSAPI
import FSEncoding
import FSSchema
import FSTables

/// Routes for `/v1/transactions`, and for row calls with `fs-transaction`. The connection fills in the user and the time.
enum TransactionRoutes {
  static func route(_ head: RequestHead, _ target: Target) -> Route {
    if let problem = Router.noQuery(target) ?? Router.noCondition(head) { return .rejected(problem) }
    let isRead = head.method == .get || head.method == .head
    do throws(Problem) {
      guard target.count > 2 else {
        guard isRead || head.method == .post else { return Router.notAllowed("GET, HEAD, POST") }
        return isRead ? try bodiless(head, .list) : call(try begin(head))
      }
      guard let steps = try steps(target) else { throw Problem(.notFound, "Unknown path `\(head.target.text)`.") }
      guard let step = steps.first(where: { $0.method == (isRead ? "GET" : "\(head.method.name)") })?.step else {
        return Router.notAllowed(steps.map { $0.method == "GET" ? "GET, HEAD" : $0.method }.joined(separator: ", "))
      }
      return try bodiless(head, .on(try id(target[2]), step))
    } catch { return .rejected(error) }
  }

  /// Returns what each method does on a path below `/v1/transactions/{id}`, or nil if there is no such path.
  private static func steps(_ target: Target) throws(Problem) -> [(method: String, step: TransactionCall.Step)]? {
    switch target.count {
    case 3: return [("GET", .status)]
    case 4 where target[3].equals("commit"): return [("POST", .commit)]
    case 4 where target[3].equals("rollback"): return [("POST", .rollback)]
    case 5 where target[3].equals("savepoints"):
      let name = try savepoint(target[4])
      return [("PUT", .savepoint(name)), ("DELETE", .release(savepoint: name))]
    case 6 where target[3].equals("savepoints") && target[5].equals("rollback"):
      return [("POST", .rollBackTo(savepoint: try savepoint(target[4])))]
    default: return nil
    }
  }

  private static func call(_ action: TransactionCall.Action) -> Route {
    .operation(.transaction(TransactionCall(user: "", action)))
  }

  private static func bodiless(_ head: RequestHead, _ action: TransactionCall.Action) throws(Problem) -> Route {
    if let problem = Router.noBody(head) { throw problem }
    return call(action)
  }

  fileprivate static func id(_ text: UnsafeRawBufferPointer) throws(Problem) -> TransactionID {
    guard let id = TransactionID(text: text) else {
      throw Problem(.transactionNotFound, "`\(text.text)` is not a transaction ID. POST /v1/transactions returns one.")
    }
    return id
  }

  private static func savepoint(_ segment: UnsafeRawBufferPointer) throws(Problem) -> String {
    guard let name = decodedText(segment) else { throw .badEncoding }
    guard (1...TableLimits.nameBytesMax).contains(name.utf8.count) else {
      throw Problem(.invalidArgument, "A savepoint's name must have 1 to \(TableLimits.nameBytesMax) bytes.")
    }
    return name
  }

  /// `{"isolation":"serializable","read_only":false}`. The body and both members are optional.
  private static func begin(_ head: RequestHead) throws(Problem) -> TransactionCall.Action {
    if let problem = Router.notJSON(head) { throw problem }
    var (isolation, isReadOnly) = (Isolation.serializable, false)
    for member in head.body.isEmpty ? [] : try members(head.body) {
      switch (member.name, member.value) {
      case ("isolation", let value):
        guard case .string(let name) = value, let level = Isolation(rawValue: name) else {
          throw Problem(.invalidArgument, "`isolation` must be `serializable`, `repeatable-read` or `read-committed`.")
        }
        isolation = level
      case ("read_only", .bool(let flag)): isReadOnly = flag
      case ("read_only", _): throw Problem(.invalidArgument, "`read_only` must be true or false.")
      default: throw Problem(.invalidArgument, "Unknown field `\(member.name)`; this call takes isolation, read_only.")
      }
    }
    return .begin(isolation, isReadOnly: isReadOnly, now: DateTime(microseconds: 0))
  }

  private static func members(_ body: UnsafeRawBufferPointer) throws(Problem) -> [JSONValue.Member] {
    let object: JSONValue
    do throws(JSONError) { object = try JSONValue(parsing: body).withBoundedMarks } catch {
      throw Problem(
        error.kind == .duplicateName ? .invalidArgument : .invalidJSON,
        "The body must be a JSON object; it is \(error.text).")
    }
    guard case .object(let members) = object else { throw Problem(.invalidJSON, "The body must be a JSON object.") }
    return members
  }

  /// Makes a row call part of the transaction that its headers name.
  static func join(_ head: RequestHead, _ route: Route) -> Route {
    if case .rejected = route { return route }
    do throws(Problem) {
      guard let text = head.transaction else { throw Problem(.invalidArgument, "`fs-lock` requires `fs-transaction`.") }
      guard head.idempotencyKey == nil, head.read?.equals("linearizable") ?? true else {
        throw Problem(
          .invalidArgument, "`idempotency-key` and `fs-read` cannot be used with `fs-transaction`. Remove them.")
      }
      let lock = try head.lock.map(lockMode)
      switch route {
      case .operation(let operation) where operation.supportsSnapshots || operation.isRowWrite && lock == nil:
        return .operation(.transaction(try TransactionHeader(text).call(running: operation, lock: lock)))
      case .operation(let operation) where operation.isRowWrite:
        throw Problem(.invalidArgument, "`fs-lock` applies only to reads. A write always locks its rows.")
      case .stream(let query, let rowsMax, _, _):
        guard case .join(let id, commits: false) = try TransactionHeader(text) else {
          throw Problem(
            .invalidArgument, "A stream cannot begin or commit a transaction. Use the calls of /v1/transactions.")
        }
        return .stream(query, rowsMax: rowsMax, transaction: StreamTransaction(id: id, lock: lock))
      default:
        throw Problem(
          .invalidArgument, "`fs-transaction` applies only to calls about rows, scans, lookups and batches.")
      }
    } catch { return .rejected(error) }
  }

  private static func lockMode(_ text: UnsafeRawBufferPointer) throws(Problem) -> LockMode {
    if text.equals("update") { return .update }
    if text.equals("share") { return .share }
    throw Problem(.invalidArgument, "`fs-lock` must be `update` or `share`, not `\(text.text)`.")
  }
}

/// The value of `fs-transaction` (Docs/Decisions/0225).
///
///     ID [; commit]
///     begin [; isolation=LEVEL] [; read-only]
private enum TransactionHeader {
  case join(TransactionID, commits: Bool)
  case begin(Isolation, isReadOnly: Bool)

  init(_ text: UnsafeRawBufferPointer) throws(Problem) {
    let parts = text.split(separator: UInt8(ascii: ";"), maxSplits: 3, omittingEmptySubsequences: false).map { part in
      UnsafeRawBufferPointer(rebasing: part.drop { $0 == UInt8(ascii: " ") })
    }
    guard parts[0].equals("begin") else {
      let id = try TransactionRoutes.id(parts[0])
      guard parts.count == 1 || parts.count == 2 && parts[1].equals("commit") else { throw Self.malformed }
      self = .join(id, commits: parts.count == 2)
      return
    }
    var isolation: Isolation?
    var isReadOnly = false
    for part in parts.dropFirst() {
      if part.equals("read-only"), !isReadOnly {
        isReadOnly = true
      } else if part.starts(with: "isolation=" as StaticString), isolation == nil,
        let level = Isolation(rawValue: String(part.text.dropFirst("isolation=".count)))
      {
        isolation = level
      } else {
        throw Self.malformed
      }
    }
    self = .begin(isolation ?? .serializable, isReadOnly: isReadOnly)
  }

  private static let malformed = Problem(
    .invalidArgument,
    "`fs-transaction` must be `ID`, `ID; commit`, or `begin` with the optional parameters `; isolation=LEVEL` and "
      + "`; read-only`. LEVEL is `serializable`, `repeatable-read` or `read-committed`.")

  func call(running operation: Operation, lock: LockMode?) -> TransactionCall {
    switch self {
    case .join(let id, let commits):
      var call = TransactionCall(user: "", .on(id, .execute(operation, lock: lock)))
      call.commitsAfterStatement = commits
      return call
    case .begin(let isolation, let isReadOnly):
      return TransactionCall(user: "", .beginWith(operation, lock: lock, isolation, isReadOnly: isReadOnly))
    }
  }
}

/// The transaction in which a stream's pages are read, each as a statement of its own.
package struct StreamTransaction: Equatable {
  let id: TransactionID
  let lock: LockMode?
  var user = ""

  func call(_ read: Operation) -> Operation {
    .transaction(TransactionCall(user: user, .on(id, .execute(read, lock: lock))))
  }
}
