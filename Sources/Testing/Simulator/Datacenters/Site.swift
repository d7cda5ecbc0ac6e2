import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSTables

/// One of two linked clusters or their witness, with the calls that clients, the operator and the other clusters make to it.
final class Site: ScriptedClient {
  /// The rows of some tables at one timestamp, as lines of JSON. A table that does not exist has no entry.
  typealias Tables = [String: [[UInt8]]]

  /// Until then, nothing that this site sends reaches the other.
  var cutUntil = Instant.zero
  /// The same for its requests to the witness, or for the witness's replies.
  var witnessCutUntil = Instant.zero
  /// The end of the last loss of the whole site.
  var downUntil = Instant.zero
  /// Whether single messages are lost or delayed at random.
  var isLossy = true
  weak var witness: Site?
  /// The start of the turn that produced the reply that is being handled.
  var lastReplyAt = Instant.zero
  /// The last term in which `record` has shown this site as the primary.
  private(set) var primaryTerm: UInt64 = 0
  /// Called up to a millisecond before a request of the link reaches one of this site's nodes.
  var beforeLinkRequest: ((Site) -> Void)?
  private var latest = LinkRecord()

  private static let delay = Nanoseconds.milliseconds(25)

  var other: Site {
    guard let site = world.partner?.site else { preconditionFailure("a site has a partner") }
    return site
  }

  var peer: LinkRecord.Peer {
    LinkRecord.Peer(clusterID: world.clusterID, endpoints: [], nodeAuthority: "", clientAuthority: "")
  }

  /// The latest record that a node was seen to have applied.
  var record: LinkRecord {
    for case let applied? in world.machines.map({ $0.node?.catalog.link }) where applied.epoch > latest.epoch {
      latest = applied
      if applied.phase == .primary { primaryTerm = applied.term }
    }
    return latest
  }

  /// The link's state, for the report of a failure.
  var summary: String {
    let problems =
      world.machines.compactMap { $0.node?.linkActivity.problem }
      + world.machines.compactMap { $0.node?.failoverProblem }
    return (["\(record.phase) in term \(record.term)"] + problems).joined(separator: ": ")
  }

  // MARK: - The link

  /// Carries a request to the other site, and its response back.
  func carry(_ send: LinkSend, from machine: Machine) {
    let generation = machine.generation
    transmit { [self] in
      other.serve(send) { [self] reply in
        let problem = reply == nil ? Problem(.notReady, "The connection was lost.") : reply?.problem
        let result: Result<[UInt8], Problem> = problem.map { .failure($0) } ?? .success(reply?.body ?? [])
        other.transmit { self.deliver(.linkReplied(id: send.id, result), to: machine, generation) }
      }
    }
  }

  private func serve(_ send: LinkSend, then done: @escaping (NodeReply?) -> Void) {
    beforeLinkRequest?(self)
    after(.microseconds(random.below(1000))) { [self] in call(.link(.peer(send.payload)), at: anyNode(), then: done) }
  }

  /// Like the other `carry`, for a request of automatic failover.
  func carry(_ send: FailoverSend, from machine: Machine) {
    guard let witness else { preconditionFailure("only a run with a witness has automatic failover") }
    func path(_ key: String) -> RowPath { RowPath(table: FailoverRecord.Witness.table, key: Array(key.utf8)) }
    let (target, operation): (Site, ClientOperation) =
      switch send.message {
      case .renew(_, let call): (other, .lease(call))
      case .read(_, let key): (witness, .get(path(key), columns: nil))
      case .write(_, let key, let row, let etag):
        (witness, .put(path(key), body: row, etag.map { .ifMatch($0) } ?? .ifNoneMatch))
      }
    let generation = machine.generation
    // A client avoids a node that does not serve it.
    let node = isLossy ? target.anyNode() : target.world.members.first?.index ?? 0
    transmit(viaWitness: target === witness) {
      target.call(operation, at: node) { reply in
        let reply = reply ?? NodeReply(Problem(.notReady, "The connection was lost."))
        target.transmit(viaWitness: target === witness) {
          self.deliver(.failoverReplied(id: send.id, reply), to: machine, generation)
        }
      }
    }
  }

  /// Runs `arrive` after the link's delay. A message may also be lost, or arrive after its request has timed out.
  private func transmit(viaWitness: Bool = false, _ arrive: @escaping () -> Void) {
    guard !world.isHealing else { return after(Self.delay, arrive) }
    guard world.now >= (viaWitness ? witnessCutUntil : cutUntil) else { return }
    guard isLossy else { return after(Self.delay, arrive) }
    guard !random.chance(1, outOf: 200) else { return }
    after(Self.delay + .milliseconds(random.below(random.chance(1, outOf: 200) ? 8000 : 5)), arrive)
  }

  private func deliver(_ event: NodeEvent, to machine: Machine, _ generation: UInt64) {
    guard machine.generation == generation else { return }
    guard world.isPaused(machine) else { return world.stepNode(machine, event) }
    after(.milliseconds(100)) { self.deliver(event, to: machine, generation) }
  }

  // MARK: - Calls

  /// A change whose new node never arrives would keep a standby from creating tables.
  func cancelMembershipChanges() {
    for site in [self, other] where site.world.hasChurn { site.world.cancelPendingChange() }
    after(.milliseconds(500), cancelMembershipChanges)
  }

  /// Repeats an operation until it succeeds or has a final error.
  func insist(_ operation: ClientOperation, then done: @escaping (NodeReply) -> Void) {
    call(operation, at: anyNode()) { [self] reply in
      if let reply, reply.problem?.retry ?? .never == .never { return done(reply) }
      after(.milliseconds(200)) { self.insist(operation, then: done) }
    }
  }

  /// Reads tables at a timestamp. The result is nil if a read fails.
  func read(_ names: [String], at timestamp: Timestamp, then done: @escaping (Tables?) -> Void) {
    func read(_ names: ArraySlice<String>, from cursor: [UInt8]?, into tables: Tables) {
      guard let name = names.first else { return done(tables) }
      var query = ScanQuery(table: name)
      (query.lines, query.cursor) = (true, cursor)
      call(.snapshot(timestamp, .scan(query)), at: anyNode()) { reply in
        var tables = tables
        guard let reply, reply.problem == nil else {
          guard reply?.problem?.code == .tableNotFound, cursor == nil else { return done(nil) }
          return read(names.dropFirst(), from: nil, into: tables)
        }
        tables[name, default: []] += reply.body.split(separator: UInt8(ascii: "\n")).map { Array($0) }
        read(reply.cursor == nil ? names.dropFirst() : names, from: reply.cursor, into: tables)
      }
    }
    read(names[...], from: nil, into: [:])
  }

  /// Takes a snapshot of this standby, and finds the primary's timestamp of the same state. The result is nil if the site
  /// has no complete copy, or changes its role meanwhile.
  func takeSnapshot(then done: @escaping ((local: Timestamp, primary: Timestamp, session: UInt64)?) -> Void) {
    let before = record
    guard before.phase == .following || before.phase == .switching else { return done(nil) }
    call(.takeTimestamps(1), at: anyNode()) { [self] reply in
      guard let local = reply?.snapshot else { return done(nil) }
      call(.link(.status(at: local)), at: anyNode()) { reply in
        guard let status = reply.flatMap(TransactionClients.json),
          status["term"] == .number(Array("\(before.term)".utf8)),
          let primary = status["replicated_timestamp"]?.text.flatMap({ UInt64($0) })
        else { return done(nil) }
        done((local, Timestamp(primary), before.session))
      }
    }
  }
}
