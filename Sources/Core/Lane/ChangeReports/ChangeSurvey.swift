import FSPrimitives
import FSRaft
import FSTables

/// Asks all lanes of the cluster which shards have changed, for the feeds that this lane serves (Docs/Decisions/0117).
///
///     a feed takes its timestamp ─► request to every lane ─► reports ─► `ChangeMap` ─► the feed polls the changed shards
///
/// One survey runs at a time, and serves the feeds that were waiting when it began. A lane that has missed a deadline is
/// still asked, but no survey waits for it until it has replied in time. The feeds poll its shards meanwhile.
///
/// Invariant: a caller's map relies only on reports that were requested after its call.
package final class ChangeSurvey {
  package typealias Completion = (ChangeMap) -> Void

  private struct Respondent {
    let node: NodeID
    /// The request that has no reply yet, and the survey to which it belongs.
    var request: (id: UInt64, survey: UInt64, deadline: Instant)?
    /// The last survey for which the lane has sent a complete report.
    var answered: UInt64 = 0
    var isLate = false
  }

  private let lane: Lane
  private let peerSet: PeerSet
  private let reporter: ChangeReporter

  private var map = ChangeMap()
  /// The catalog whose shards the map has. A snapshot replaces the machine.
  private var mapped: (machine: ShardMachine, shardsGeneration: UInt64)?
  /// Sorted by node.
  private var respondents: [Respondent] = []
  private var number: UInt64 = 0
  private var lastRequest: UInt64
  /// The running survey. Its callers, and those of the next one, each have a pending request.
  private var running: (callers: [Completion], deadline: Instant)?
  private var waiting: [Completion] = []
  private var hasTimer = false

  package init(lane: Lane, replicaSet: ReplicaSet, peerSet: PeerSet) {
    self.lane = lane
    self.peerSet = peerSet
    reporter = ChangeReporter(lane: lane, replicaSet: replicaSet)
    lastRequest = lane.boot << 40
  }

  /// The requests that one survey sends.
  package var requestCount: Int { peerSet.peers.count }

  /// Calls `done` with a map that holds through every timestamp that was issued before this call. The map matches the local
  /// catalog only until `done` returns.
  package func take(then done: @escaping Completion) {
    if waiting.isEmpty { lane.tasks.soon(advance) }
    waiting.append(done)
  }

  package func received(_ message: ChangeReportMessage, from node: NodeID) {
    switch message {
    case .request(let id, let position):
      peerSet.send(.changeReport(.report(id: id, reporter.report(from: position))), to: node)
    case .report(let id, let report):
      guard let index = respondents.firstIndex(where: { $0.node == node && $0.request?.id == id }),
        let request = respondents[index].request.take()
      else { return }
      respondents[index].isLate = lane.now > request.deadline
      if map.add(report, of: node), report.isComplete { respondents[index].answered = request.survey }
      if respondents[index].answered < number { ask(index) }
      lane.tasks.soon(advance)
    }
  }

  /// Drops all completions, which hold references to the components that are waiting.
  package func cancelAll() {
    running = nil
    waiting = []
  }

  private func advance() {
    if running == nil, !waiting.isEmpty { begin() }
    guard let (callers, deadline) = running else { return }
    let isAwaited = respondents.contains { $0.answered < number && !$0.isLate && peerSet.isHeard($0.node) }
    guard !isAwaited || lane.now >= deadline else { return setTimer(deadline) }
    running = nil
    evaluate()
    for done in callers { done(map) }
    if !waiting.isEmpty { lane.tasks.soon(advance) }
  }

  /// Consecutive surveys share a timer, because wake-ups are the main cost of an idle node.
  private func setTimer(_ time: Instant) {
    guard !hasTimer else { return }
    hasTimer = true
    lane.tasks.at(time) { [self] in
      hasTimer = false
      advance()
    }
  }

  private func begin() {
    number += 1
    running = (waiting, lane.now + lane.settings.raft.electionTimeoutMin)
    waiting = []
    let nodes = peerSet.peers.map(\.node)
    if nodes != respondents.map(\.node) {
      for former in respondents where !nodes.contains(former.node) { map.forget(former.node) }
      respondents = nodes.map { Respondent(node: $0) }
    }
    for index in respondents.indices where respondents[index].request?.deadline ?? .zero <= lane.now { ask(index) }
  }

  private func ask(_ index: Int) {
    let node = respondents[index].node
    guard let deadline = running?.deadline, peerSet.isLinkOpen(node) else { return }
    lastRequest += 1
    respondents[index].request = (lastRequest, number, deadline)
    peerSet.send(.changeReport(.request(id: lastRequest, from: map.position(of: node))), to: node)
  }

  private func evaluate() {
    for index in respondents.indices where respondents[index].answered < number { respondents[index].isLate = true }
    let me = lane.settings.me.node
    var hasOwnReport = false
    while !hasOwnReport {
      let report = reporter.report(from: map.position(of: me))
      hasOwnReport = map.add(report, of: me) && report.isComplete
    }
    if mapped?.machine !== lane.system.machine || mapped?.shardsGeneration != lane.catalog.shardsGeneration {
      mapped = (lane.system.machine, lane.catalog.shardsGeneration)
      map.setShards(lane.catalog.shards.map { ($0.id, $0.span.epoch) })
    }
    map.evaluate(current: [me] + respondents.filter { $0.answered == number }.map(\.node))
  }
}
