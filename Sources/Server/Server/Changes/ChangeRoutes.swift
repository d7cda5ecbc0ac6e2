import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Routes for `/v1/changes`, `/v1/watch` and `/v1/bookmarks`. Release 1.1 has the last one as `/v1/subscriptions`.
enum ChangeRoutes {
  static func feed(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .get else { return Router.notAllowed("GET") }
    if let problem = Router.noBody(head) ?? Router.noCondition(head) { return .rejected(problem) }
    do throws(Problem) { return .feed(try checked(Router.feedQuery(target))) } catch { return .rejected(error) }
  }

  static func watch(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .get else { return Router.notAllowed("GET") }
    if let problem = Router.noBody(head) ?? Router.noCondition(head) { return .rejected(problem) }
    do throws(Problem) {
      var request = try Router.watchQuery(target)
      request.options = try checked(request.options)
      return .watch(request)
    } catch { return .rejected(error) }
  }

  /// Throws `invalid-argument` for options that contradict each other.
  static func checked(_ options: FeedOptions) throws(Problem) -> FeedOptions {
    guard options.table == nil || options.subscription == nil else {
      throw Problem(.invalidArgument, "Give either `table` or `bookmark`. A bookmark has its own table.")
    }
    guard options.after == nil || !options.startsWithSnapshot else {
      throw Problem(
        .invalidArgument, "Give either `after`, to resume from a checkpoint, or `snapshot`, to start again.")
    }
    guard options.after?.rawValue ?? 0 < 1 << 63 else { throw notATimestamp("after") }
    return options
  }

  static func timestamp(_ text: String, name: String) throws(Problem) -> Timestamp {
    guard let timestamp = Array(text.utf8).withUnsafeBytes(Condition.version), timestamp.rawValue < 1 << 63 else {
      throw notATimestamp(name)
    }
    return timestamp
  }

  private static func notATimestamp(_ name: String) -> Problem {
    Problem(.invalidArgument, "`\(name)` must be a timestamp, such as the `resolved` of a checkpoint.")
  }

  static func bookmarks(_ head: RequestHead, _ target: Target) -> Route {
    do throws(Problem) {
      switch target.count {
      case 2 where head.method == .post: return try created(head, target)
      case 2 where head.method == .get || head.method == .head:
        return Router.bodiless(head, target, .listSubscriptions(name: nil))
      case 2: return Router.notAllowed("GET, HEAD, POST")
      case 3: return try one(head, target)
      default:
        guard target.count == 4, let kind = BackupResult.Kind(name: target[3].text) else {
          throw Problem(.notFound, "The path of a bookmark is /v1/bookmarks/NAME.")
        }
        return try BackupRoutes.result(kind, head, target)
      }
    } catch { return .rejected(error) }
  }

  /// `{"name":"search","table":"packages"}`. The connection fills in the owner.
  private static func created(_ head: RequestHead, _ target: Target) throws(Problem) -> Route {
    if let problem = Router.checkJSONCall(head, target) { throw problem }
    let fields = try FlatObject(head.body, names: ["name", "table"], nullable: ["table"])
    // The name becomes a path segment.
    guard let name = fields["name"], Subscription.isValidName(name), name != ".", name != ".." else {
      throw Problem(
        .invalidArgument,
        "`name` must have 1 to \(TableLimits.nameBytesMax) bytes without NUL. It cannot be `.` or `..`, or begin with `fs_`."
      )
    }
    return .operation(.feed(.subscribe(name: name, table: fields["table"], owner: "")))
  }

  private static func one(_ head: RequestHead, _ target: Target) throws(Problem) -> Route {
    guard [.get, .head, .patch, .delete].contains(head.method) else {
      return Router.notAllowed("GET, HEAD, PATCH, DELETE")
    }
    guard let name = decodedText(target[2]) else { throw .badEncoding }
    guard name != LinkRecord.subscription else {
      throw Problem(
        .forbidden, "The bookmark \(name) belongs to the link to a standby. `fscluster dc unlink` removes it.")
    }
    guard !Subscription.isSlotName(name) else {
      throw Problem(.forbidden, "This bookmark belongs to a replication slot. Use pg_drop_replication_slot.")
    }
    guard Subscription.isValidName(name) else { throw .subscriptionNotFound(String(name.prefix(128))) }
    switch head.method {
    case .delete: return Router.bodiless(head, target, .subscription(.drop(name: name)))
    case .patch:
      if let problem = Router.checkJSONCall(head, target) { throw problem }
      let cursor = try timestamp(try FlatObject(head.body, names: ["cursor"])["cursor"] ?? "", name: "cursor")
      return .operation(.subscription(.acknowledge(name: name, cursor)))
    default: return Router.bodiless(head, target, .listSubscriptions(name: name))
    }
  }
}
