// The link between a primary and a standby datacenter (Docs/Decisions/0053).
//
// The standby's system leader pulls the primary's change feed, round by round, and applies whole rounds in a local
// transaction that also records their checkpoint (`LinkPipeline`). Reads on the standby are therefore ordinary reads,
// and always see the primary's state at some checkpoint. Any node of the primary serves the pulls (`LinkService`).
//
// Every request and response carries its sender's `LinkRecord`, from which the other side derives its own next state.
//
// # Invariants
//
// 1. A standby becomes the primary without a promotion only after the primary has durably fenced itself for
//    this attempt, and the standby has applied everything before the fence.
// 2. A fence is lifted only by a later record of the standby, which can then no longer complete that attempt.
// 3. A standby's rows and its `LinkProgress` change together.

import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Handles the operator's calls about the link, and the requests of the other cluster.
package final class LinkService {
  private let lane: Lane
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let client: ShardClient
  private let feeds: ChangeFeeds
  private let runner: LinkRunner

  private var acknowledgeAt = Instant.zero

  private static let acknowledgementInterval = Nanoseconds.seconds(1)

  package init(lane: Lane, peerSet: PeerSet, router: RequestRouter, feeds: ChangeFeeds, runner: LinkRunner) {
    self.lane = lane
    self.peerSet = peerSet
    self.router = router
    self.feeds = feeds
    self.runner = runner
    client = runner.client
  }

  private var record: LinkRecord { lane.catalog.link ?? LinkRecord() }

  /// The URLs of this cluster's nodes.
  private var endpoints: [String] { peerSet.nodeDirectory.addresses.map { "\(lane.settings.scheme)://\($0.address)" } }

  package func handle(_ handle: RequestHandle, _ call: LinkCall) {
    guard let request = router.detach(handle) else { return }
    let run = FeedRun(handle, until: request.deadline, lane: lane, router: router, client: client)
    run.refreshCatalog { [self] in
      do throws(Problem) {
        switch call {
        case .status(let snapshot): reportStatus(at: snapshot, run)
        case .peer(let bytes): try serve(bytes, run)
        case .attach(let peer, let token, let version): try attach(peer, at: version, token: token, run)
        case .unlink: try unlink(run)
        case .failover(let wanted): try configure(wanted, run)
        default: change(to: try standbyRecord(after: call), run) { self.reportStatus(at: nil, run) }
        }
      } catch { run.fail(error) }
    }
  }

  /// Replies to `linkActivity`: the number of copied rows plus one, or zero, as a varint, and then the sized problem. The
  /// backlog's bytes follow as a varint if they are known.
  package func reportActivity(_ handle: RequestHandle) {
    var writer = ByteWriter()
    writer.writeVarint(runner.activity.copiedRows.map { $0 + 1 } ?? 0)
    writer.writeSized(runner.activity.problem ?? "")
    if let bytes = runner.activity.backlogBytes { writer.writeVarint(bytes) }
    router.finish(handle, Reply(outcome: .result, body: writer.bytes))
  }

  /// Replaces the record, and waits until this node has applied the change.
  private func change(to wanted: LinkRecord, _ run: FeedRun, then done: @escaping () -> Void) {
    guard wanted != record else { return done() }
    var next = wanted
    next.epoch += 1
    router.setStage(.coordinating(mayTakeEffect: true), of: run.handle)
    client.call(.linkCommand(.set(next), nil), until: run.deadline) { reply in
      if let problem = reply.problem { run.fail(problem) } else { run.refreshCatalog(then: done) }
    }
  }

  // MARK: - The operator's calls

  private func check(_ peer: LinkRecord.Peer) throws(Problem) {
    guard peer.clusterID != lane.settings.clusterID else {
      throw Problem(.invalidArgument, "A cluster cannot be linked to itself. Name the other datacenter's cluster.")
    }
    guard record.peer?.clusterID ?? peer.clusterID == peer.clusterID else {
      throw .wrongPhase("This cluster is linked to another one. Run `fscluster dc unlink` first.")
    }
  }

  private func attach(_ peer: LinkRecord.Peer, at version: ClusterVersion, token: String, _ run: FeedRun)
    throws(Problem)
  {
    try check(peer)
    guard record.phase == .primary else { throw .wrongPhase("This cluster is not the primary.") }
    let standby = VersionClaim(supported: lane.settings.supportedVersions, finalized: version)
    // A new cluster may not have recorded its version yet.
    let own = max(lane.catalog.clusterVersion, standby.supported.oldest)
    if let conflict = standby.conflict(withPrimaryAt: own) { throw .wrongPhase(conflict) }
    var next = record
    if next.peer == nil { next.peerEpoch = 0 }
    next.peer = peer
    client.call(.feed(.subscribe(name: LinkRecord.subscription, table: nil, owner: "")), until: run.deadline) {
      [self] reply in
      if let problem = reply.problem, problem.code != .subscriptionExists { return run.fail(problem) }
      change(to: next, run) { run.ask(.revoke(kind: .token, serial: token)) { _ in self.reportStatus(at: nil, run) } }
    }
  }

  private func configure(_ wanted: FailoverChange, _ run: FeedRun) throws(Problem) {
    let next = try record.applying(wanted, in: lane.settings.clusterID)
    change(to: next, run) { self.reportStatus(at: nil, run) }
  }

  private func unlink(_ run: FeedRun) throws(Problem) {
    guard record.failover == nil else {
      throw .wrongPhase("Automatic failover is on. Run `fscluster dc witness --off` first.")
    }
    guard record.phase == .primary || record.phase == .copying else {
      throw .wrongPhase(
        "Only a primary, or a standby without a complete copy, can be unlinked. Promote this one first.")
    }
    var next = record
    // The runner removes the partial copy.
    (next.peer, next.handover, next.phase) = (nil, nil, record.phase == .copying ? .promoting : .primary)
    change(to: next, run) { [self] in
      client.call(.subscription(.drop(name: LinkRecord.subscription)), until: run.deadline) { _ in
        self.reportStatus(at: nil, run)
      }
    }
  }

  private func standbyRecord(after call: LinkCall) throws(Problem) -> LinkRecord {
    var next = record
    switch (call, record.phase) {
    case (.follow(let peer, let bytesPerSecond, let mayReplaceAuthorities), _):
      try check(peer)
      if let known = record.peer, !mayReplaceAuthorities,
        known.nodeAuthority != peer.nodeAuthority || known.clientAuthority != peer.clientAuthority
      {
        throw Problem(.forbidden, "The other cluster's CAs have changed. Run `fscluster dc link` with a new token.")
      }
      (next.peer, next.bytesPerSecond) = (peer, bytesPerSecond ?? record.bytesPerSecond)
      guard !record.phase.isStandby else { break }
      guard record.phase == .deposed || record.peer == nil && lane.catalog.userTables.isEmpty else {
        throw .wrongPhase("Only an empty cluster, or a primary that its standby has replaced, can become a standby.")
      }
      (next.phase, next.session, next.isPaused) = (
        record.phase == .deposed ? .reverting : .copying, record.epoch + 1, false
      )
    case (.promote(force: true), .fenced), (.promote(force: true), .deposed), (.promote(force: true), .reverting):
      next.requestPromotion()
    case (.promote, .reverting):
      throw .wrongPhase("This cluster is failing back. If the other one is lost, run `fscluster dc promote --reclaim`.")
    // The retry of a call that has succeeded.
    case (.promote, .primary) where record.term > 0: break
    case (.promote(force: true), .following), (.promote(force: true), .switching):
      throw .wrongPhase(
        "This cluster is a standby, and has no role to take back. Run `fscluster dc promote` without --reclaim.")
    case (_, .deposed):
      throw .wrongPhase("This cluster was replaced as the primary. Run `fscluster dc link` to make it a standby.")
    case (_, .primary), (_, .fenced): throw .wrongPhase("This cluster is not a standby.")
    case (.promote, .following), (.promote, .switching): next.requestPromotion()
    case (.promote, .promoting): break
    case (_, .promoting): throw .wrongPhase("This cluster is being promoted.")
    case (.pause(let isPaused), let phase):
      (next.isPaused, next.phase) = (isPaused, phase == .switching ? .following : phase)
    case (.switchOver, .following), (.switchOver, .switching): (next.phase, next.isPaused) = (.switching, false)
    default: throw .wrongPhase("The standby has no complete copy of the primary yet. Wait for the state `following`.")
    }
    return next
  }

  private func reportStatus(at snapshot: Timestamp?, _ run: FeedRun) {
    let record = record
    guard record.phase.isStandby, let table = lane.catalog.progressTable else { return reply(record, nil, run) }
    runner.readProgress(in: table, at: snapshot, until: run.deadline) { [self] result in
      switch result {
      case .success(let found): reply(record, record.position(found?.progress), run)
      case .failure(let problem): run.fail(problem)
      }
    }
  }

  private func reply(_ record: LinkRecord, _ position: TimeMark?, _ run: FeedRun) {
    var json = JSONObjectWriter()
    func add(_ name: String, _ mark: TimeMark?) {
      var time: [UInt8] = []
      mark?.time.appendText(to: &time)
      json.add(name + "_timestamp", mark?.timestamp.description)
      json.add(name + "_time", mark.map { _ in String(decoding: time, as: UTF8.self) })
    }
    json.add("role", record.role)
    json.add("state", record.state)
    json.add("term", record.term)
    json.add("peer", record.peer?.clusterID)
    json.add("peer_endpoints", record.peer?.endpoints ?? [])
    json.add("peer_authority", record.peer?.nodeAuthority)
    add("replicated", position)
    if let position { json.add("lag_ms", position.lagMilliseconds(at: lane.wallTime)) }
    add("handover", record.handover?.kept)
    json.add("handover_start", record.handover?.start.description)
    run.ask(.linkActivity) { [self] reply in
      let activity = try? decode(reply.body) { (reader) throws(DecodeError) in
        (
          rows: try reader.readVarint(), problem: try reader.readText(limit: reader.remaining),
          backlog: try reader.isAtEnd ? nil : reader.readVarint()
        )
      }
      guard let activity else { return run.fail(.unexpectedResponse) }
      if let bytes = activity.backlog { json.add("lag_bytes", bytes) }
      if activity.rows > 0 { json.add("copied_rows", activity.rows - 1) }
      json.add("problem", activity.problem.isEmpty ? nil : activity.problem)
      json.add("sequence_margin", UInt64(record.sequenceMargin))
      guard record.failover != nil else {
        return router.finish(run.handle, Reply(outcome: .result, body: json.finish()))
      }
      run.ask(.lease(.status)) { [self] failover in
        json.add("failover", json: failover.body)
        router.finish(run.handle, Reply(outcome: .result, body: json.finish()))
      }
    }
  }

  // MARK: - The other cluster's requests

  private func serve(_ bytes: [UInt8], _ run: FeedRun) throws(Problem) {
    let request: LinkRequest
    do throws(DecodeError) {
      request = try decode(bytes) { (reader) throws(DecodeError) in try LinkRequest(from: &reader) }
    } catch { throw Problem(.invalidArgument, "The link's request cannot be read: \(error.message).") }
    guard request.clusterID == record.peer?.clusterID else {
      throw Problem(.forbidden, "This cluster is not linked to the sender. Link them again with a new token.")
    }
    try record.checkSwitchover(at: lane.catalog.clusterVersion, to: request.record, at: request.versions.finalized)
    change(to: record.following(request.record), run) { [self] in
      var response = LinkResponse(record: record, endpoints: endpoints)
      response.clusterVersion = lane.catalog.clusterVersion
      if lane.catalog.revoked.linkHash != request.revocationsHash { response.revocations = lane.catalog.revoked }
      guard let pull = request.pull, record.phase == .primary || record.phase == .fenced,
        record.term == request.record.term
      else { return finish(response, run) }
      if let conflict = request.versions.conflict(withPrimaryAt: response.clusterVersion) {
        return run.fail(.wrongPhase(conflict))
      }
      guard pull != .backlog else {
        return feeds.measureBacklog(after: request.applied ?? .zero, run) { bytes in
          response.backlogBytes = bytes
          self.finish(response, run)
        }
      }
      acknowledge(request.applied)
      // An earlier copy has failed, and would otherwise hold its pin until that expires.
      for pin in lane.catalog.pins where pull == .snapshot && pin.owner == LinkRecord.subscription {
        client.call(.releaseSnapshot(pin.version), until: run.deadline) { _ in }
      }
      // The drop of a closing table is still to come.
      guard record.phase == .fenced, record.peerEpoch == request.record.epoch,
        !lane.catalog.retained.contains(where: { lane.catalog.placement($0)?.droppedAt == nil })
      else { return read(Self.feedCall(pull), into: response, run) }
      run.takeTimestamp { timestamp in
        response.fence = timestamp
        self.read(Self.feedCall(pull), into: response, run)
      }
    }
  }

  private static func feedCall(_ pull: LinkRequest.Pull) -> FeedCall {
    if case .next(let cursor) = pull { return .next(cursor) }
    var options = FeedOptions(subscription: LinkRecord.subscription, snapshot: pull == .snapshot)
    if case .after(let timestamp) = pull { options.after = timestamp }
    (options.isForLink, options.user) = (true, LinkRecord.subscription)
    return .open(options)
  }

  private func acknowledge(_ applied: Timestamp?) {
    guard let applied, lane.now >= acknowledgeAt else { return }
    acknowledgeAt = lane.now + Self.acknowledgementInterval
    client.call(.subscription(.acknowledge(name: LinkRecord.subscription, applied)), until: acknowledgeAt) { _ in }
  }

  /// Adds pages to the response until its round ends, it is full, or time is running out.
  private func read(_ call: FeedCall, into start: LinkResponse, bytes: Int = 0, _ run: FeedRun) {
    client.call(.feed(call), until: run.deadline) { [self] reply in
      guard let page = reply.page else { return run.fail(reply.problem ?? .unexpectedResponse) }
      var (response, bytes) = (start, bytes)
      for event in page.events {
        guard let size = add(event, to: &response) else { return run.fail(.droppedChangesAreGone) }
        bytes += size
      }
      guard response.checkpoint == nil, let cursor = page.next else { return finish(response, run) }
      let isLate = run.deadline - lane.now < Nanoseconds(lane.settings.changes.linkTimeout.rawValue / 4)
      guard bytes >= lane.settings.changes.linkPageBytes || isLate else {
        return read(.next(cursor), into: response, bytes: bytes, run)
      }
      response.next = cursor
      finish(response, run)
    }
  }

  /// Returns the event's approximate size, or nil if its table is gone.
  private func add(_ event: FeedEvent, to response: inout LinkResponse) -> Int? {
    switch event {
    case .checkpoint(let mark):
      response.checkpoint = mark
      return 0
    case .sql: preconditionFailure("a standby's feed has the stored tables")
    case .created(let table, _), .dropped(let table, _):
      guard let lineage = lane.catalog.placement(table.id)?.lineage else { return nil }
      if case .created = event {
        response.events.append(.created(table.description, lineage: lineage))
      } else {
        response.events.append(.dropped(lineage: lineage))
      }
      return 64 * table.description.columns.count
    case .change(let change, let table, _), .row(let change, let table, _):
      guard let lineage = lane.catalog.placement(table.id)?.lineage else { return nil }
      let written: ReplicatedRow.Change? =
        change.after.map { .put($0, etag: change.etag) } ?? (change.before == nil ? nil : .delete)
      if written != nil { response.events.append(.row(lineage: lineage, key: change.key, ReplicatedRow(written))) }
      if let record = change.record {
        response.events.append(.row(lineage: lineage, key: change.key, ReplicatedRow(nil, records: [record])))
      }
      return change.key.count + (change.after?.count ?? 0) + (change.record?.count ?? 0) + 32
    }
  }

  private func finish(_ response: LinkResponse, _ run: FeedRun) {
    router.finish(run.handle, Reply(outcome: .linkPage, body: response.encoded))
  }
}

extension LinkRecord {
  /// The names for operators.
  package var role: String { phase.isStandby ? "standby" : "primary" }
  package var state: String {
    if failover?.candidacy != nil { return Phase.promoting.rawValue }
    return isPaused && phase.isStandby && phase != .promoting ? "paused" : phase.rawValue
  }

  /// Throws if the other cluster's record would fence this primary, which could then not follow it.
  func checkSwitchover(at version: ClusterVersion, to other: LinkRecord, at otherVersion: ClusterVersion)
    throws(Problem)
  {
    guard phase == .primary, other.phase == .switching, otherVersion > version else { return }
    throw .wrongPhase(
      "The primary is at cluster version \(version), and could not follow a cluster at version \(otherVersion). "
        + "Run `fscluster upgrade finalize` on the primary before the switchover.")
  }

  /// Returns this record as it has to be now that the other cluster's is known. The epoch is unchanged.
  func following(_ other: LinkRecord) -> LinkRecord {
    var next = self
    if phase == .copying, !other.phase.isStandby {
      (next.term, next.usesUpperTimestamps) = (other.term, !other.usesUpperTimestamps)
    } else if other.term > term, !other.phase.isStandby, phase.isStandby {
      // The primary was promoted again, so its timestamps still continue. That has ended any switchover.
      (next.term, next.phase) = (other.term, phase == .switching ? .following : phase)
    } else if other.term > term, !other.phase.isStandby {
      let isSwitchover = phase == .fenced && other.term == term + 1 && other.handover?.isPlanned == true
      (next.term, next.handover, next.isPaused) = (other.term, other.handover, false)
      (next.phase, next.session) = isSwitchover ? (.following, epoch + 1) : (.deposed, session)
    } else if other.term == term, other.epoch > peerEpoch, other.phase.isStandby, phase == .primary || phase == .fenced
    {
      var isWanted = other.phase == .switching
      if other.phase == .promoting { isWanted = phase == .fenced }
      if isWanted || phase == .fenced { (next.phase, next.peerEpoch) = (isWanted ? .fenced : .primary, other.epoch) }
    }
    if next.term != term || next.phase != phase { next.failover?.candidacy = nil }
    return next
  }

  /// Returns the primary's timestamp whose state this standby has, or nil if it has none.
  func position(_ progress: LinkProgress?) -> TimeMark? {
    if let progress, progress.session == session { return progress.position }
    guard phase != .reverting, phase != .copying, let handover, handover.isPlanned else { return nil }
    return TimeMark(handover.start, handover.kept.time)
  }
}

extension Array where Element == Revocation {
  var linkHash: UInt64 {
    reduce(0) { hash, one in
      Swift.Array(one.serial.utf8).withBytes { stableHash($0, seed: hash &+ UInt64(one.kind.rawValue)) }
    }
  }
}

extension Problem {
  fileprivate static func wrongPhase(_ detail: String) -> Problem { Problem(.conflict, detail, retry: .never) }
}
