// Jobs as operators ask for them and see them: `/v1/jobs`, `/v1/events`.

import Placement
import Primitives
import Raft
import Tables

extension Node {
  private static let byOperator = "an operator asked for it"

  /// The job as it is to stand in the catalog.
  func job(for order: JobOrder) throws(Problem) -> Job {
    let job: Job
    switch order {
    case .cancel(let id):
      var known = try knownJob(id)
      guard !known.isOver, known.state != .saving else {
        throw Problem(.invalidArgument, "Job \(id) cannot be cancelled any more: it is \(known.state).")
      }
      known.state = .cancelling
      return known
    case .drain(let node):
      job = Job(.drain, ShardID(0), members: [try view(of: node).member.founder], reason: Self.byOperator)
    case .split(let shard, _), .merge(let shard), .move(let shard, _, _):
      guard let record = system.machine.catalog.shard(shard) else {
        throw Problem(.notFound, "No table has a shard \(shard.rawValue): GET /v1/shards lists them.")
      }
      guard let members = replica(shard)?.members, members.isKnown, system.raft.configuration.isSettled else {
        throw Problem(
          .conflict, "The shard has no leader yet, or the cluster's members are changing: repeat it in a moment.")
      }
      job = self.job(
        for: Decision(shard: shard, action: try action(order, record, members.voters), reason: Self.byOperator))
    }
    if let refusal = system.machine.catalog.refusal(of: job) { throw Problem(refusal, of: .job(order)) }
    return job
  }

  private func action(_ order: JobOrder, _ record: ShardRecord, _ voters: [Member]) throws(Problem) -> Decision.Action {
    if case .move(_, let from, let to) = order {
      let target = try view(of: to)
      guard voters.contains(where: { $0.node == from }), !voters.contains(where: { $0.node == to }) else {
        throw Problem(
          .invalidArgument, "The shard's replicas are on \(voters): it moves from one of those to another node.")
      }
      guard target.state <= .suspect else {
        throw Problem(.conflict, "\(to) takes no replica now: it is \(target.state.text).")
      }
      return .move(voters: voters.map { $0.node == from ? target.member : $0 }.sorted())
    }
    guard areStaying(voters) else {
      throw Problem(.conflict, "The shard still has a replica on a node that has left: repeat it when that has moved.")
    }
    if case .split(_, let text) = order {
      var key: [UInt8] = []
      do throws(Refusal) {
        try Array(text.utf8).withBytes { (path) throws(Refusal) in
          _ = try system.machine.catalog.table(record.table)?.appendComponents(path: path, openEnd: false, to: &key)
        }
      } catch { throw Problem(error, of: .job(order)) }
      return .split(at: key)
    }
    let right = system.machine.catalog.neighbour(of: record) ?? ShardID(0)
    if let bytes = replica(right)?.place.report?.bytes, bytes > settings.placement.mergeBytes {
      throw Problem(
        .tooLarge,
        "Shard \(right.rawValue) has \(bytes) bytes; one that is merged has \(settings.placement.mergeBytes) at most.")
    }
    return .merge(right: right)
  }

  private func view(of node: NodeID) throws(Problem) -> NodeView {
    guard let view = nodeViews.first(where: { $0.member.node == node }) else {
      throw Problem(.nodeNotFound, "\(node) is no member: GET /v1/nodes lists them.")
    }
    return view
  }

  private func knownJob(_ id: UInt64) throws(Problem) -> Job {
    guard let job = system.machine.catalog.job(id) else {
      throw Problem(.jobNotFound, "There is no job \(id), or no more: GET /v1/jobs lists them.")
    }
    return job
  }

  // MARK: Answers

  func jobs(_ query: JobQuery, status: UInt16 = 200) -> Reply {
    if case .one(let id) = query {
      do throws(Problem) { return Reply(status: status, body: json(try knownJob(id))) } catch { return Reply(error) }
    }
    var list = JSONObjectWriter()
    list.add(
      query == .ended ? "events" : "jobs",
      system.machine.catalog.jobs.filter { $0.isOver == (query == .ended) }.map(json))
    if query == .running {
      let nodes = nodeViews
      list.add("balanced", json: Array("\(isBalanced(nodes))".utf8))
      list.add("passed_over", nodes.filter { $0.state != .up }.map(standing))
    }
    return Reply(status: status, body: list.finish())
  }

  private func standing(_ node: NodeView) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("node", node.member.node.description)
    json.add("state", node.state.name)
    return json.finish()
  }

  private func json(_ job: Job) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", job.id)
    json.add("kind", job.kind.rawValue)
    json.add("state", job.state.rawValue)
    json.add("shards", job.shards.map { Array("\($0.rawValue)".utf8) })
    json.add("nodes", job.members.map(\.node.description))
    json.add("reason", job.reason)
    if !job.isOver { json.add("waits_for", obstacle(of: job)) }
    return json.finish()
  }

  private func obstacle(of job: Job) -> String {
    if let shard = job.shards.first(where: { liveLeader(of: $0) == nil }) {
      return "a leader of shard \(shard.rawValue), which needs a majority of its replicas"
    }
    if let refusal = jobs.progress[job.id]?.obstacle { return "its last order to be taken: \(refusal)" }
    switch job.kind {
    case .drain:
      let led = replicas.count { $0.leader == job.members[0].node }
      return led > 0
        ? "\(led) leaders to leave the node" : "nothing: the node leads no shard until this job is cancelled"
    case .move:
      let learners = replica(job.shard)?.members.learners ?? []
      let views = nodeViews.filter { learners.contains($0.member) }.map { "\($0.member) (\($0.state.text))" }
      return views.isEmpty
        ? "the voters to agree, all with a sound copy" : "\(views.joined(separator: ", ")) to get a copy"
    case .leader: return "the hand-over"
    case .split:
      return job.state == .saving ? "checkpoints to hold the new shard, which serves already" : "the shard to apply it"
    case .merge: return "the rows to go through the log of shard \(job.shard.rawValue)"
    }
  }
}

extension Job {
  /// For a line of the log.
  var subject: String {
    (shards.map { "shard \($0.rawValue)" } + members.map(\.node.description)).joined(separator: " ")
  }
}

extension NodeView.State {
  /// As the API has it.
  var name: String {
    switch self {
    case .up: "up"
    case .suspect: "suspect"
    case .strained: "strained"
    case .drained: "drained"
    case .down: "down"
    case .dead: "dead"
    }
  }

  var text: String {
    switch self {
    case .up: "up"
    case .suspect: "up, but was silent again and again"
    case .strained: "short of room, slow or stopping"
    case .drained: "drained"
    case .down, .dead: "silent"
    }
  }
}
