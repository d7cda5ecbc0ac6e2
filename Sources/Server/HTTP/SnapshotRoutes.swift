import Node
import Primitives
import Tables

/// `/v1/snapshots`: moments that are kept on request for reads of the past.
enum SnapshotRoutes {
  static func route(_ head: RequestHead, _ target: Target) -> Route {
    switch target.count {
    case 2 where head.method == .post: return kept(head, target)
    case 2 where head.method == .get || head.method == .head: return Router.asked(head, target, .listSnapshots)
    case 2: return Router.notAllowed("GET, HEAD, POST")
    case 3 where head.method == .delete: return released(head, target)
    case 3 where head.method == .patch: return renewed(head, target)
    case 3: return Router.notAllowed("DELETE, PATCH")
    default: return .refused(Problem(.notFound, "A kept snapshot is one segment: /v1/snapshots/N."))
    }
  }

  /// `{"keep":"1h"}`; an hour without it. Whose it is, the connection knows.
  private static func kept(_ head: RequestHead, _ target: Target) -> Route {
    if let problem = Router.refusesOrder(head, target) { return .refused(problem) }
    do throws(Problem) {
      return .operation(.pinSnapshot(owner: "", milliseconds: try keepMilliseconds(head)))
    } catch { return .refused(error) }
  }

  /// `{"keep":"1m"}`: the snapshot expires after that time, counted from now.
  private static func renewed(_ head: RequestHead, _ target: Target) -> Route {
    if let problem = Router.refusesOrder(head, target) { return .refused(problem) }
    do throws(Problem) {
      return .operation(.renewSnapshot(try snapshot(target), milliseconds: try keepMilliseconds(head)))
    } catch { return .refused(error) }
  }

  private static func released(_ head: RequestHead, _ target: Target) -> Route {
    do throws(Problem) {
      return Router.asked(head, target, .releaseSnapshot(try snapshot(target)))
    } catch { return .refused(error) }
  }

  private static func keepMilliseconds(_ head: RequestHead) throws(Problem) -> UInt32 {
    let text = try FlatObject(head.body, names: ["keep"])["keep"] ?? "1h"
    guard let time = parseTime(text), time > .zero, time <= .milliseconds(UInt64(TableLimits.pinMillisecondsMax)) else {
      throw Problem(.invalidArgument, "`keep` is 1s to 168h, such as `30m`, and not `\(text)`.")
    }
    return time.wholeMilliseconds
  }

  private static func snapshot(_ target: Target) throws(Problem) -> Timestamp {
    guard let snapshot = Condition.version(etag: target[2]) else {
      throw Problem(.invalidArgument, "A snapshot is a number, and not `\(target[2].text)`.")
    }
    return snapshot
  }
}
