import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Routes for `/v1/snapshots`, which pins timestamps for snapshot reads.
enum SnapshotRoutes {
  static func route(_ head: RequestHead, _ target: Target) -> Route {
    switch target.count {
    case 2 where head.method == .post: return pinned(head, target)
    case 2 where head.method == .get || head.method == .head: return Router.bodiless(head, target, .listSnapshots)
    case 2: return Router.notAllowed("GET, HEAD, POST")
    case 3 where head.method == .delete: return released(head, target)
    case 3 where head.method == .patch: return renewed(head, target)
    case 3: return Router.notAllowed("DELETE, PATCH")
    default: return .rejected(Problem(.notFound, "The path of a pinned snapshot is /v1/snapshots/N."))
    }
  }

  /// Pins a snapshot: `{"keep":"1h"}`. The default is one hour. The connection fills in the owner.
  private static func pinned(_ head: RequestHead, _ target: Target) -> Route {
    if let problem = Router.checkJSONCall(head, target) { return .rejected(problem) }
    do throws(Problem) {
      return .operation(.pinSnapshot(owner: "", milliseconds: try keepMilliseconds(head)))
    } catch { return .rejected(error) }
  }

  /// `{"keep":"1m"}`: the snapshot expires after that time, counted from now.
  private static func renewed(_ head: RequestHead, _ target: Target) -> Route {
    if let problem = Router.checkJSONCall(head, target) { return .rejected(problem) }
    do throws(Problem) {
      return .operation(.renewSnapshot(try snapshot(target), milliseconds: try keepMilliseconds(head)))
    } catch { return .rejected(error) }
  }

  private static func released(_ head: RequestHead, _ target: Target) -> Route {
    do throws(Problem) {
      return Router.bodiless(head, target, .releaseSnapshot(try snapshot(target)))
    } catch { return .rejected(error) }
  }

  private static func keepMilliseconds(_ head: RequestHead) throws(Problem) -> UInt32 {
    let text = try FlatObject(head.body, names: ["keep"])["keep"] ?? "1h"
    guard let time = parseTime(text), time > .zero, time <= .milliseconds(UInt64(TableLimits.pinMillisecondsMax)) else {
      throw Problem(.invalidArgument, "`keep` must be a duration from 1s to 168h, such as `30m`, not `\(text)`.")
    }
    return time.wholeMilliseconds
  }

  private static func snapshot(_ target: Target) throws(Problem) -> Timestamp {
    guard let snapshot = Condition.version(etag: target[2]) else {
      throw Problem(.invalidArgument, "A snapshot must be a number, not `\(target[2].text)`.")
    }
    return snapshot
  }
}
