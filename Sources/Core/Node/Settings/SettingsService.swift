import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Handles the calls that list and change the cluster settings. The reply shows the values in effect on this node, with every change
/// that was acknowledged before the call.
///
/// It has no state of its own.
final class SettingsService {
  private let lane: Lane
  private let router: RequestRouter
  private let client: ShardClient
  private let follower: SettingsFollower

  init(lane: Lane, router: RequestRouter, client: ShardClient, follower: SettingsFollower) {
    self.lane = lane
    self.router = router
    self.client = client
    self.follower = follower
  }

  func handle(_ handle: RequestHandle, _ change: SettingCommand?) {
    guard let request = router.detach(handle) else { return }
    let run = FeedRun(handle, until: request.deadline, lane: lane, router: router, client: client)
    run.refreshCatalog { [self] in
      if let change { propose(change, run) } else { finish(run) }
    }
  }

  private func propose(_ command: SettingCommand, _ run: FeedRun) {
    router.setStage(.coordinating(mayTakeEffect: true), of: run.handle)
    client.call(.settingCommand(command), until: run.deadline) { [self] reply in
      if let problem = reply.problem { return run.fail(problem) }
      // The change has taken effect, so no later failure may claim that nothing was executed.
      client.call(.latestVersion, until: run.deadline) { [self] latest in
        client.awaitCatalog(latest.snapshot ?? .zero, until: run.deadline) { [self] _ in finish(run) }
      }
    }
  }

  private func finish(_ run: FeedRun) {
    guard run.isWanted else { return }
    follower.followCatalog()
    var json = JSONObjectWriter()
    json.add("node", lane.settings.me.node.host.description)
    json.add("settings", ClusterSetting.allCases.map(describe))
    json.add("inherited", json: lane.settings.inheritedJSON)
    router.finish(run.handle, Reply(outcome: .result, body: json.finish()))
  }

  private func describe(_ setting: ClusterSetting) -> [UInt8] {
    let configured = lane.settings.configuredValue(of: setting)
    let value = follower.valueInEffect(setting)
    let stored = lane.catalog.clusterSettings[setting]
    // Only the election timeout can differ from the cluster's value.
    let isStored = stored != nil && (setting != .electionTimeout || stored == value)
    let isFallback = setting == .electionTimeout && follower.problem != nil
    var json = JSONObjectWriter()
    json.add("name", setting.name)
    json.add("value", setting.format(value))
    json.add("source", isStored ? "cluster" : configured != nil || isFallback ? "node" : "default")
    json.add("node_value", configured)
    json.add("valid_values", setting.validValues)
    return json.finish()
  }
}
