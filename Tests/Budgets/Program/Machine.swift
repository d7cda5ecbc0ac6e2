import FSJournal
import FSNode
import FSPrimitives
import FSRaft
import FSStore

/// A node of `Trio` and its pending effects. Its log accepts every write and is never read back. Its pages stay in
/// memory.
final class Machine {
  let node: Node
  let id: NodeID
  private let pages: [UInt8]
  var effects = NodeEffects()
  /// The time until which the node's event loop would sleep.
  private(set) var sleepsUntil = Instant.zero

  init(_ identity: StoreIdentity, _ initialVoters: Configuration, _ now: Instant, retention: Nanoseconds) {
    id = identity.node
    let pages = formatLane(identity: identity, initialVoters: initialVoters)
    self.pages = pages
    var settings = NodeSettings(
      clusterName: "budgets", clusterID: Trio.clusterID, node: identity.node,
      addresses: initialVoters.voters.map { (node: $0.node, address: "\($0.node):7100") }, version: "0",
      seed: UInt64(identity.node.rawValue))
    settings.supportedVersions = .readable
    settings.historyRetention = retention
    node = mustSucceed("a fresh lane opens") { () throws(OpenError) in
      try Node.open(
        settings, identity: identity, start: NumberedStart(Boots.Boot(number: 1, nonce: 1)), files: FreshFiles(pages),
        storeLimits: StoreLimits(framesMax: 4096, pagesMax: 16384), journalSettings: JournalSettings(), now: now)
    }
    turn([], now)
  }

  /// Runs one turn as the server does: a tick if due, the events, the end of the turn and a query for the next
  /// deadline.
  func turn(_ events: [NodeEvent], _ now: Instant) {
    if now >= node.nextDeadline { node.step(.tick, at: now, into: &effects) }
    for event in events { node.step(event, at: now, into: &effects) }
    node.step(.turnEnded, at: now, into: &effects)
    sleepsUntil = node.nextDeadline
  }

  // MARK: - Effects

  var hasEffects: Bool {
    expect(effects.failed == nil, "nothing fails")
    return !effects.journal.isEmpty || !effects.checkpoint.isEmpty || !effects.sends.isEmpty
      || !effects.pageReads.isEmpty
  }

  /// Performs the disk effects and delivers each completion in its own turn.
  func complete(at now: Instant) {
    for event in takeCompletions() { turn([event], now) }
    let reads = effects.pageReads
    effects.pageReads.removeAll(keepingCapacity: true)
    for read in reads {
      let start = Int(read.fileOffset)
      Array(pages[start..<start + read.count]).withUnsafeBytes {
        node.pageLoaded(read, bytes: $0, at: now, into: &effects)
      }
      turn([], now)
    }
  }

  /// Returns the completions for the pending journal effects.
  func takeCompletions() -> [NodeEvent] {
    let completions = effects.journal.map { effect -> NodeEvent in
      switch effect {
      case .write(let write): return .journal(.written(write.id))
      case .prepare(let effect): return .journal(.segmentReady(file: effect.file))
      default: fatalError("unexpected journal effect: \(effect)")
      }
    }
    effects.journal.removeAll(keepingCapacity: true)
    return completions + takeGrowth()
  }

  /// Completes the pending requests to grow the page file.
  private func takeGrowth() -> [NodeEvent] {
    if effects.checkpoint.isEmpty { return [] }
    let grown = effects.checkpoint.map { effect -> NodeEvent in
      guard case .grow = effect else { fatalError("unexpected checkpoint effect: \(effect)") }
      return .checkpoint(.grown)
    }
    effects.checkpoint.removeAll(keepingCapacity: true)
    return grown
  }

  func takeSends() -> [(to: NodeID, payload: [UInt8])] {
    let sends = effects.sends
    effects.sends.removeAll(keepingCapacity: true)
    return sends
  }

  /// Checks that there are `count` replies, all with the given status.
  func expectReplies(_ count: Int, _ status: UInt16) {
    expect(effects.replies.count == count, "as many replies as requests")
    for (_, reply) in effects.replies {
      expect(reply.status == status, "\(reply.status): \(reply.problem?.detail ?? "")")
    }
    effects.replies.removeAll(keepingCapacity: true)
    effects.notices.removeAll(keepingCapacity: true)
  }
}

/// A lane that was formatted and never started.
private final class FreshFiles: LaneFiles {
  private let pages: [UInt8]

  init(_ pages: [UInt8]) { self.pages = pages }

  var pagesBytes: UInt64 { UInt64(pages.count) }
  var files: [JournalFile] { [] }

  func read(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    throw JournalReadError(errno: 2)
  }

  func readPages(offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    guard Int(offset) + target.count <= pages.count else { throw JournalReadError(errno: 5) }
    target.copyBytes(from: pages[Int(offset)..<Int(offset) + target.count])
  }
}
