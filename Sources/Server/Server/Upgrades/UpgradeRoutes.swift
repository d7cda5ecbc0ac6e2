import FSAPI
import FSTables

/// Routes for `/v1/upgrade`.
enum UpgradeRoutes {
  static func route(_ head: RequestHead, _ target: Target) -> Route {
    guard target.count > 2 else { return Router.bodiless(head, target, .upgrade(.status)) }
    switch target.count == 3 ? target[2].text : "" {
    case "finalize":
      return head.method == .post ? Router.bodiless(head, target, .upgrade(.finalize)) : Router.notAllowed("POST")
    case "test-note" where head.method == .put: return testNote(head, target)
    default: return .rejected(Problem(.notFound, "Unknown path `\(head.target.text)`."))
    }
  }

  private static func testNote(_ head: RequestHead, _ target: Target) -> Route {
    do throws(Problem) {
      if let problem = Router.checkJSONCall(head, target) { throw problem }
      guard let note = try FlatObject(head.body, names: ["note"])["note"],
        note.utf8.count <= UpgradeCommand.noteBytesMax
      else {
        throw Problem(.invalidArgument, "`note` must be a string of at most \(UpgradeCommand.noteBytesMax) bytes.")
      }
      return .operation(.upgrade(.setTestNote(note)))
    } catch { return .rejected(error) }
  }
}

extension FlatObject {
  /// Returns the cluster version in a field, or nil if the field is absent.
  func clusterVersion(_ name: String) throws(Problem) -> ClusterVersion? {
    guard let text = self[name] else { return nil }
    guard let version = ClusterVersion(text) else {
      throw Problem(.invalidArgument, "`\(name)` must be a cluster version from 1 to \(UInt16.max).")
    }
    return version
  }
}
