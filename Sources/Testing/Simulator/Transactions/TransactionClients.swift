import FSAPI
import FSCheckers
import FSEncoding
import FSNode
import FSPrimitives
import FSSchema
import FSTables

/// The clients that run transactions, on two tables of their own. This file has the calls; the workloads and their
/// checks are in TransactionWorkloads.swift.
final class TransactionClients: ScriptedClient {
  /// A transaction as its client sees it.
  final class Session {
    let id: TransactionID
    let isolation: Isolation
    let node: Int
    /// The position in `history`, for a list-append transaction.
    var entry: Int?
    var hasWritten = false
    /// The rows to which it has given a content that no other transaction writes.
    var uniqueWrites: [(path: RowPath, content: String)] = []
    /// Whether it has committed, once a reply has said so for certain.
    var isCommitted: Bool?

    init(_ id: TransactionID, _ isolation: Isolation, node: Int) {
      (self.id, self.isolation, self.node) = (id, isolation, node)
    }
  }

  var history: [ListTransaction] = []
  var lastValue: UInt64 = 0

  static let tables = ["tx0", "tx1"]
  private static let clients = 4

  func start() { after(.milliseconds(900)) { self.createTables(Self.tables[...]) } }

  private func createTables(_ names: ArraySlice<String>) {
    guard let name = names.first else {
      for _ in 0..<Self.clients { actLater() }
      return
    }
    let description = Workload.description(
      of: name, replicas: world.traits.hasPlacement ? 3 : 5, group: world.mainGroup)
    call(.createTable(body: Array(description.utf8)), at: anyNode()) { [self] reply in
      let exists = reply?.outcome == .created || reply?.problem?.code == .tableExists
      after(.milliseconds(exists ? 0 : 200)) { self.createTables(exists ? names.dropFirst() : names) }
    }
  }

  /// Starts a client's next transaction after a pause.
  func actLater() {
    guard !world.isHealing else { return }
    after(.milliseconds(random.below(random.chance(1, outOf: 2) ? 5 : 400))) { if !self.world.isHealing { self.act() } }
  }

  // MARK: - Requests

  private func call(_ step: TransactionCall.Step, _ session: Session, then done: @escaping (NodeReply?) -> Void) {
    let node = step == .status || random.chance(1, outOf: 4) ? anyNode() : session.node
    call(.transaction(TransactionCall(user: "u", .on(session.id, step))), at: node, then: done)
  }

  // MARK: - Transactions

  /// Begins a transaction. From here on, any failure ends it and starts the client's next one.
  func begin(_ isolation: Isolation, isReadOnly: Bool = false, then body: @escaping (Session) -> Void) {
    let (node, action) = (
      anyNode(), TransactionCall.Action.begin(isolation, isReadOnly: isReadOnly, now: DateTime(microseconds: 0))
    )
    call(.transaction(TransactionCall(user: "u", action)), at: node) { [self] reply in
      guard let id = reply.flatMap({ Self.json($0)?["id"]?.text }).flatMap({ TransactionID(text: $0.utf8) }) else {
        return actLater()
      }
      body(Session(id, isolation, node: node))
    }
  }

  /// Runs a step. A missing row counts as success.
  func run(_ step: TransactionCall.Step, in session: Session, then next: @escaping (NodeReply) -> Void) {
    if case .execute(let operation, _) = step, operation.isWrite { session.hasWritten = true }
    call(step, session) { [self] reply in
      if let reply, reply.problem == nil || reply.problem?.code == .rowNotFound { return next(reply) }
      count(reply?.problem)
      rollBack(session)
    }
  }

  private func count(_ problem: Problem?) {
    if problem?.code == .deadlock { world.counters.count(.deadlock) }
    if problem?.code == .serializationFailure { world.counters.count(.serializationFailure) }
  }

  private func rollBack(_ session: Session) {
    note(isCommitted: false, session)
    call(.rollback, session) { _ in self.actLater() }
  }

  /// Commits, usually. Some clients roll back or disappear instead, and some commits are hit by a fault.
  func end(_ session: Session) {
    if random.chance(1, outOf: 20) { return rollBack(session) }
    guard !random.chance(1, outOf: 150) else {
      note(isCommitted: false, session)
      return actLater()
    }
    if session.hasWritten { disturbCommit(of: session) }
    call(.commit, session) { [self] reply in
      count(reply?.problem)
      if let reply, reply.outcome == .result {
        note(isCommitted: true, session)
        if let timestamp = Self.json(reply)?["timestamp"]?.text { checkVersions(of: session, committedAt: timestamp) }
        // A transaction that has no writes left commits at its snapshot, and no shard keeps a record of it.
        if Self.json(reply)?["timestamp"]?.text == session.id.begin.description { session.hasWritten = false }
      } else if [.serializationFailure, .deadlock, .transactionExpired, .snapshotTooOld].contains(reply?.problem?.code)
      {
        note(isCommitted: false, session)
      }
      if session.hasWritten, session.isCommitted == nil || random.chance(1, outOf: 20) {
        after(.milliseconds(session.isCommitted == nil ? 10 : random.below(5000))) { self.findStatus(of: session) }
      }
      actLater()
    }
  }

  /// A row that still has the transaction's content must have the timestamp that the commit has reported.
  private func checkVersions(of session: Session, committedAt timestamp: String) {
    for write in session.uniqueWrites {
      call(.get(write.path, columns: nil), at: anyNode()) { [self] reply in
        guard let reply, Self.json(reply)?["pad"]?.text == write.content, let version = reply.etag else { return }
        world.counters.count(.commitTimestampChecked)
        guard version.description != timestamp else { return }
        world.fail(
          "a row's version is its commit timestamp", "\(session.id): \(version), but committed at \(timestamp)")
      }
    }
  }

  private func disturbCommit(of session: Session) {
    guard world.traits.hasTargetedCrashes, !world.isHealing, random.chance(1, outOf: 100) else { return }
    let (victim, soon) = (
      random.chance(2, outOf: 3) ? session.node : anyNode(), world.now + .microseconds(random.below(2000))
    )
    guard random.chance(1, outOf: 2) else { return world.crashSoonIfEnabled(world.machines[victim], within: 2) }
    world.queue.add(.fault(.isolate(.node(victim), .milliseconds(500 + random.below(3000)))), at: soon)
  }

  /// Asks until the status is final. It must agree with every earlier answer.
  private func findStatus(of session: Session) {
    call(.status, session) { [self] reply in
      switch reply.flatMap({ Self.json($0)?["state"]?.text }) {
      case "committed"?: note(isCommitted: true, session)
      case "aborted"?: note(isCommitted: false, session)
      default:
        guard reply?.problem?.code != .transactionNotFound else { return world.counters.count(.statusForgotten) }
        return after(.milliseconds(300)) { self.findStatus(of: session) }
      }
      world.counters.count(.statusFound)
    }
  }

  private func note(isCommitted: Bool, _ session: Session) {
    if let earlier = session.isCommitted {
      if earlier != isCommitted { world.fail("a transaction's outcome is final", "\(session.id): first \(earlier)") }
      return
    }
    session.isCommitted = isCommitted
    if isCommitted { world.counters.count(.transactionCommitted) }
    guard let entry = session.entry else { return }
    (history[entry].status, history[entry].ended) = (isCommitted ? .committed : .aborted, world.now.nanoseconds)
  }

  static func json(_ reply: NodeReply) -> JSONValue? {
    reply.problem == nil ? reply.body.withBytes { try? JSONValue(parsing: $0) } : nil
  }
}

extension JSONValue {
  subscript(name: String) -> JSONValue? {
    if case .object(let members) = self { members.first { $0.name == name }?.value } else { nil }
  }

  var text: String? { if case .string(let text) = self { text } else { nil } }
  var elements: [JSONValue] { if case .array(let elements) = self { elements } else { [] } }
}
