import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSTables

/// One of two linked clusters, with the calls that clients, the operator and the other cluster make to it.
final class Site: ScriptedClient {
  /// The rows of some tables at one timestamp, as lines of JSON. A table that does not exist has no entry.
  typealias Tables = [String: [[UInt8]]]

  /// Until then, nothing that this site sends reaches the other.
  var cutUntil = Instant.zero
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
    }
    return latest
  }

  /// The link's state, for the report of a failure.
  var summary: String {
    let problems = world.machines.compactMap { $0.node?.linkActivity.problem }
    return (["\(record.phase) in term \(record.term)"] + problems).joined(separator: ": ")
  }

  // MARK: - The link

  /// Carries a request to the other site, and its response back.
  func carry(_ send: LinkSend, from machine: Machine) {
    let generation = machine.generation
    transmit { [self] in
      other.call(.link(.peer(send.payload)), at: other.anyNode()) { [self] reply in
        let problem = reply == nil ? Problem(.notReady, "The connection was lost.") : reply?.problem
        let result: Result<[UInt8], Problem> = problem.map { .failure($0) } ?? .success(reply?.body ?? [])
        other.transmit { self.deliver(.linkReplied(id: send.id, result), to: machine, generation) }
      }
    }
  }

  /// Runs `arrive` after the link's delay. A message may also be lost, or arrive after its request has timed out.
  private func transmit(_ arrive: @escaping () -> Void) {
    guard !world.isHealing else { return after(Self.delay, arrive) }
    guard world.now >= cutUntil, !random.chance(1, outOf: 200) else { return }
    after(Self.delay + .milliseconds(random.below(random.chance(1, outOf: 200) ? 8000 : 5)), arrive)
  }

  private func deliver(_ event: NodeEvent, to machine: Machine, _ generation: UInt64) {
    guard machine.generation == generation else { return }
    guard world.isPaused(machine) else { return world.stepNode(machine, event) }
    after(.milliseconds(100)) { self.deliver(event, to: machine, generation) }
  }

  // MARK: - Calls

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
