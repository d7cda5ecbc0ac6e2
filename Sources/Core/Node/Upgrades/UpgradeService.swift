// Finalizing an upgrade (Docs/Decisions/0066). The node that receives the call coordinates it:
//
//     survey     every node reports its binary's range, and the standby its version; nothing changes yet
//     promise    every node records on its disk that it needs the new version, so an old binary no longer starts there
//     commit     one command raises the version, unless the nodes or the link have changed since the survey
//
// # Invariants
//
// 1. The version is raised only after every node in the node directory has made its promise durable.
// 2. A primary's version is raised only after its standby's.

import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Handles the calls about the cluster version, and the polls of other nodes.
final class UpgradeService {
  private let lane: Lane
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let linkRunner: LinkRunner
  private let versionGuard: VersionGuard

  /// The surveys that are collecting reports, at most one for each pending request. Never iterated.
  private var surveys: [UInt64: UpgradeSurvey] = [:]
  private var lastPoll: UInt64 = 0

  private static let pollInterval = Nanoseconds.milliseconds(50)
  /// How long the nodes and the standby may take to report, and the nodes to make a promise durable.
  private static let surveyTime = Nanoseconds.seconds(2)
  private static let promiseTime = Nanoseconds.seconds(5)

  init(lane: Lane, peerSet: PeerSet, router: RequestRouter, linkRunner: LinkRunner, versionGuard: VersionGuard) {
    (self.lane, self.peerSet, self.router) = (lane, peerSet, router)
    (self.linkRunner, self.versionGuard) = (linkRunner, versionGuard)
  }

  func handle(_ handle: RequestHandle, _ call: UpgradeCall) {
    guard let request = router.detach(handle) else { return }
    let run = FeedRun(handle, until: request.deadline, lane: lane, router: router, client: linkRunner.client)
    run.refreshCatalog { [self] in
      switch call {
      case .status: survey(run) { self.finish(run, $0) }
      case .finalize: survey(run) { self.finalize($0, run) }
      case .setTestNote(let note): setTestNote(note, run)
      }
    }
  }

  func received(_ message: VersionMessage, from node: NodeID) {
    switch message {
    case .poll(let id, let version):
      peerSet.send(.version(.report(id: id, versionGuard.report(promising: version))), to: node)
    case .report(let id, let report): note(report, of: node, in: id)
    }
  }

  private func finish(_ run: FeedRun, _ survey: UpgradeSurvey) {
    router.finish(run.handle, Reply(outcome: .result, body: survey.json))
  }

  // MARK: - Surveys

  private func survey(_ run: FeedRun, then done: @escaping (UpgradeSurvey) -> Void) {
    let (catalog, members) = (lane.catalog, lane.system.raft.configuration.members)
    let nodes = Set(peerSet.nodeDirectory.addresses.map(\.node) + members.map(\.node.host)).sorted()
    var survey = UpgradeSurvey(
      current: catalog.clusterVersion, linkEpoch: catalog.link?.epoch ?? 0,
      entries: nodes.map { .init(node: $0, incarnation: catalog.node($0)?.incarnation) })
    let (id, link) = (nextPoll(), catalog.link ?? LinkRecord())
    if let peer = link.peer, link.phase == .primary {
      survey.standby = .unreachable
      linkRunner.remote.send(LinkRequest(clusterID: lane.settings.clusterID, record: link), to: peer) { [self] result in
        if case .success(let page) = result { surveys[id]?.standby = .at(page.response.clusterVersion) }
      }
    } else if link.phase == .fenced || link.phase == .switching {
      survey.standby = .switchingOver
    }
    surveys[id] = survey
    poll(id, promising: .first, until: lane.now + Self.surveyTime, run, then: done)
  }

  /// A report may outlive the process that requested it, so the boot is part of the number.
  private func nextPoll() -> UInt64 {
    lastPoll += 1
    return lane.boot << 40 | lastPoll
  }

  private func note(_ report: VersionReport, of node: NodeID, in id: UInt64) {
    guard let index = surveys[id]?.entries.firstIndex(where: { $0.node == node }) else { return }
    surveys[id]?.entries[index].report = report
  }

  /// Polls the nodes until each has promised `version` and the standby has responded, or until `end`.
  private func poll(
    _ id: UInt64, promising version: ClusterVersion, until end: Instant, _ run: FeedRun,
    then done: @escaping (UpgradeSurvey) -> Void
  ) {
    note(versionGuard.report(promising: version), of: lane.settings.me.node, in: id)
    guard let survey = surveys[id] else { preconditionFailure("only its poll ends a survey") }
    let waiting = Self.nodes(of: survey, withoutPromiseOf: version)
    guard run.isWanted, lane.now < end, !waiting.isEmpty || survey.standby == .unreachable else {
      surveys[id] = nil
      return run.isWanted ? done(survey) : ()
    }
    for node in waiting { peerSet.send(.version(.poll(id: id, promise: version)), to: node) }
    lane.tasks.at(lane.now + Self.pollInterval) { self.poll(id, promising: version, until: end, run, then: done) }
  }

  private static func nodes(of survey: UpgradeSurvey, withoutPromiseOf version: ClusterVersion) -> [NodeID] {
    survey.entries.filter { $0.report.map { $0.promised < version } ?? true }.map(\.node)
  }

  // MARK: - Finalizing

  private func finalize(_ survey: UpgradeSurvey, _ run: FeedRun) {
    let (target, id) = (survey.target, nextPoll())
    guard target > survey.current else { return finish(run, survey) }
    guard survey.blockers.isEmpty else {
      let detail = "The cluster cannot be finalized at version \(target). " + survey.blockers.joined(separator: " ")
      return run.fail(Problem(.conflict, detail, retry: .never))
    }
    router.setStage(.coordinating(mayTakeEffect: true), of: run.handle)
    surveys[id] = survey
    poll(id, promising: target, until: lane.now + Self.promiseTime, run) { self.commit(target, $0, run) }
  }

  private func commit(_ target: ClusterVersion, _ survey: UpgradeSurvey, _ run: FeedRun) {
    let missing = Self.nodes(of: survey, withoutPromiseOf: target).map(\.description)
    guard missing.isEmpty else {
      let detail =
        "The cluster is still at version \(survey.current), because \(missing.joined(separator: ", ")) did not record "
        + "version \(target). The other nodes can no longer be rolled back. See `fscluster upgrade status`, and retry."
      return run.fail(Problem(.conflict, detail, retry: .never))
    }
    let promises = survey.entries.compactMap { entry in
      entry.report.map { UpgradeCommand.Promise(node: entry.node, incarnation: $0.incarnation) }
    }
    var finalized = survey
    finalized.current = target
    propose(.finalize(target, promises: promises, linkEpoch: survey.linkEpoch), run) { self.finish(run, finalized) }
  }

  private func propose(_ command: UpgradeCommand, _ run: FeedRun, then done: @escaping () -> Void) {
    router.setStage(.coordinating(mayTakeEffect: true), of: run.handle)
    linkRunner.client.call(.upgradeCommand(command), until: run.deadline) { reply in
      if let problem = reply.problem { run.fail(problem) } else { run.refreshCatalog(then: done) }
    }
  }

  // MARK: - A gated command

  /// The version is checked before the command leaves this node, because an old leader cannot decode it.
  private func setTestNote(_ note: String, _ run: FeedRun) {
    guard lane.settings.supportedVersions.contains(.testNote) else {
      return run.fail(Problem(.notFound, "Unknown path `/v1/upgrade/test-note`."))
    }
    do throws(Rejection) { try lane.catalog.require(.testNote, for: "A test note") } catch {
      return run.fail(Problem(error, of: .upgrade(.setTestNote(note))))
    }
    propose(.setTestNote(note), run) { self.router.finish(run.handle, Reply(outcome: .done)) }
  }
}
