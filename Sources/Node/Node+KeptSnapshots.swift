import Primitives
import Tables

// `/v1/snapshots`: moments that are kept on request, with who asked for them and how old they are. The system's shard has the list
// (`Tables/History/ShardMachine+Pins.swift`), and they are of all tables:
//
//     asked for ─► every table's shard holds: it keeps what is replaced from here on ─► pinned, later than all of that
//
// From then on the leader of each shard tells it of the oldest moment that is pinned, as it says that time has passed.

extension Node {
  /// As long as the request may take, and a minute for every leader to hear of the pin.
  private var holdMilliseconds: UInt32 {
    min(settings.limits.deadlineMax + .seconds(60), .seconds(600)).wholeMilliseconds
  }

  /// What comes before a moment is pinned.
  func holdTables(_ handle: RequestHandle, _ request: PendingRequest) {
    let shards = system.machine.catalog.servingShards
    requests.setStage(.waitingForParts(shards.count), of: handle)
    guard !shards.isEmpty else { return goOn(handle) }
    for shard in shards {
      admit(
        PendingRequest(
          origin: .whole(handle), deadline: request.deadline, shard: shard.id,
          operation: .steer(shard.id, .hold(milliseconds: holdMilliseconds, epoch: shard.span.epoch)),
          stage: .waitingForLeader))
    }
  }

  func partAnswered(_ handle: RequestHandle, _ reply: Reply) {
    guard case .waitingForParts(let count) = requests[handle]?.stage else { return }
    // A shard that is gone meanwhile has nothing to keep.
    if let problem = reply.problem, problem.code != .tableNotFound {
      let why =
        "A table did not say in time that it keeps what it replaces. Nothing was done: repeat it. (\(problem.detail))"
      return finish(handle, Reply(Problem(.notReady, why)))
    }
    requests.setStage(.waitingForParts(count - 1), of: handle)
    if count == 1 { goOn(handle) }
  }

  private func goOn(_ handle: RequestHandle) {
    requests.setPrepared(handle)
    route(handle)
  }

  func pinned(_ pin: SnapshotPin) -> Reply {
    var reply = Reply(status: 201, body: json(pin, at: pin.since))
    reply.location = Array("/v1/snapshots/\(pin.version.rawValue)".utf8)
    return reply
  }

  /// All of them, oldest first, and what is kept of older versions for them and by `history-retention`.
  func keptSnapshots() -> Reply {
    let clock = system.machine.totals.history.clock
    var json = JSONObjectWriter()
    json.add("snapshots", system.machine.catalog.pins.map { self.json($0, at: clock) })
    json.add("kept_versions", replicas.reduce(0) { $0 + $1.machine.totals.history.records })
    json.add("kept_bytes", replicas.reduce(0) { $0 + $1.machine.totals.history.bytes })
    return Reply(status: 200, body: json.finish())
  }

  func isShortOfPages(_ replica: Replica) -> Bool { room.pages != nil || replica.votersRoom.isMajorityShort }

  /// What is kept for somebody is not worth that everybody's writes are refused: while room is short the oldest goes, then the next.
  func giveUpKeptWhenShort(_ replica: Replica) {
    guard isShortOfPages(replica), let oldest = replica.machine.catalog.pins.first, replica.isLeader,
      now >= replica.giveUpKeptAt, !replica.raft.isTransferring,
      hasRoomForOwnWork(of: replica)
    else { return }
    replica.giveUpKeptAt = now + Self.giveUpInterval
    effects.notices.append(.keptSnapshotGivenUp(oldest.version, owner: oldest.owner))
    commands.release(oldest.version)
    proposeOwn(replica)
  }

  /// In which the room of what only one snapshot needed comes back.
  private static let giveUpInterval = Nanoseconds.seconds(5)

  private func json(_ pin: SnapshotPin, at clock: UInt64) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("snapshot", "\(pin.version.rawValue)")
    json.add("owner", pin.owner)
    json.add("age_seconds", (clock - pin.since) / 1000)
    json.add("expires_in_seconds", (max(pin.until, clock) - clock + 999) / 1000)
    return json.finish()
  }
}

extension Problem {
  static let snapshotNotKept = Problem(
    .notFound, "No such snapshot is kept: it was released, or its time has passed. GET /v1/snapshots lists them.")
}
