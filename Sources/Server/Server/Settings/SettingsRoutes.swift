import FSAPI
import FSTables

/// Routes for `/v1/settings`. Every call replies with all cluster settings.
enum SettingsRoutes {
  /// Returns nil for an unknown path.
  static func route(_ head: RequestHead, _ target: Target) -> Route? {
    guard target.count > 2 else { return Router.bodiless(head, target, .settings(change: nil)) }
    guard target.count == 3 else { return nil }
    guard let setting = ClusterSetting(name: target[2].text) else { return .rejected(unknown(target[2].text)) }
    switch head.method {
    case .put: return set(setting, head, target)
    case .delete: return Router.bodiless(head, target, .settings(change: SettingCommand(setting, nil)))
    default: return Router.notAllowed("PUT, DELETE")
    }
  }

  private static func set(_ setting: ClusterSetting, _ head: RequestHead, _ target: Target) -> Route {
    if let problem = Router.checkJSONCall(head, target) { return .rejected(problem) }
    let text: String
    do throws(Problem) { text = try FlatObject(head.body, names: ["value"])["value"] ?? "" } catch {
      return .rejected(error)
    }
    do throws(ValueError) {
      return .operation(.settings(change: SettingCommand(setting, try setting.parse(text))))
    } catch { return .rejected(Problem(.invalidArgument, "Invalid value for `\(setting.name)`: \(error.reason).")) }
  }

  private static func unknown(_ name: String) -> Problem {
    let advice =
      Setting(rawValue: name) == nil
      ? "GET /v1/settings lists the cluster settings." : "Set it in each node's configuration, and restart the node."
    return Problem(.notFound, "`\(name.prefix(64))` is not a cluster setting. \(advice)")
  }
}
