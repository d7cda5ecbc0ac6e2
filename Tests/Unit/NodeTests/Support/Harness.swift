// An in-memory cluster that tests drive step by step. Disk I/O completes at once unless it is held, links deliver at
// once unless they are cut, and the clock advances only when a test advances it.

import FSEncoding
import FSJournal
import FSPlacement
import FSPrimitives
import FSRaft
import FSStore
import TestScale
import Testing

import struct FSTables.VersionRange

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Disambiguates `Reply`, which Tables also declares.
typealias NodeReply = Reply

/// A lane's files in memory. Every write is durable immediately.
final class MemoryFiles: LaneFiles {
  var pages: [UInt8]
  var segments: [(number: UInt32, bytes: [UInt8])] = []

  var boots = Boots(directory: 0)
  var peers = [UInt8](repeating: 0, count: PeerMemory.fileBytes)

  init(pages: [UInt8]) { self.pages = pages }

  /// Returns a copy of all files, like a backup.
  func copied() -> MemoryFiles {
    let copy = MemoryFiles(pages: pages)
    (copy.segments, copy.boots, copy.peers) = (segments, boots, peers)
    return copy
  }

  var pagesBytes: UInt64 { UInt64(pages.count) }
  var files: [JournalFile] { segments.map { JournalFile(file: $0.number, bytes: UInt64($0.bytes.count)) } }

  func read(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    guard let segment = segments.first(where: { $0.number == file }) else { throw JournalReadError(errno: 2) }
    try copy(segment.bytes, offset, target)
  }

  func readPages(offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    try copy(pages, offset, target)
  }

  private func copy(
    _ bytes: [UInt8], _ offset: UInt64, _ target: UnsafeMutableRawBufferPointer
  ) throws(JournalReadError) {
    guard Int(offset) + target.count <= bytes.count else { throw JournalReadError(errno: 5) }
    bytes.read(at: Int(offset), into: target)
  }

  func writeLog(_ file: UInt32, _ offset: UInt64, _ bytes: UnsafeRawBufferPointer) {
    guard let place = segments.firstIndex(where: { $0.number == file }) else { return }
    segments[place].bytes.overwrite(at: Int(offset), with: bytes)
  }

  func prepare(_ file: UInt32, bytes: UInt64) {
    segments.removeAll { $0.number == file }
    segments.append((file, [UInt8](repeating: 0, count: Int(bytes))))
  }
}

final class Harness {
  final class Machine {
    let identity: StoreIdentity
    var files: MemoryFiles
    var node: Node
    var effects = NodeEffects()
    /// Log writes are issued but never complete.
    var holdsLog = false
    /// Page writes are issued but wait in `heldPages`.
    var holdsPages = false
    var heldPages: [CheckpointEffect] = []
    var pagesWritten = 0
    /// New log segments are requested but wait in `heldSegments`.
    var holdsSegments = false
    var heldSegments: [JournalEffect] = []
    /// Writes of the file `peers` are issued but never complete.
    var holdsPeerMemory = false
    /// No file on the disk can grow.
    var isDiskFull = false
    /// The number of times that the page file was truncated.
    var shrinks = 0
    /// Log reads wait for `completeReads`.
    var holdsReads = false
    var reads: [JournalRead] = []
    /// Page reads are issued but never complete.
    var losesPageReads = false
    /// The largest number of page reads issued in one turn.
    var pageReadsPerTurnMax = 0
    /// The number of turns that have issued page reads.
    var pageReadRounds = 0
    /// Whether further turns would run requests that wait for the budget.
    var hasBackgroundTasks: Bool { node.lane.tasks.hasBackgroundTasks && node.failure == nil && !node.lane.isClosing }
    /// The number of log reads performed.
    var readCount = 0
    /// The scrub reads and the times they were issued. They all fail while `failsScrubs` is set.
    var scrubs: [(read: ScrubRead, at: Instant)] = []
    var failsScrubs = false
    var notices: [Notice] = []
    var spans: [TraceSpan] = []
    var replies: [(id: UInt64, reply: Reply)] = []
    var sessionReplies: [SessionReply] = []
    var drained = false
    var checkpoints = 0

    init(identity: StoreIdentity, files: MemoryFiles, node: Node) {
      self.identity = identity
      self.files = files
      self.node = node
    }
  }

  var machines: [Machine] = []
  var now = Instant(nanoseconds: 1_000_000_000)
  /// The nodes that can neither send nor receive.
  var isolated: Set<UInt32> = []
  /// The directions in which payloads are lost, each as the sender and the receiver.
  var cuts: [[NodeID]] = []
  /// Rewrites a payload in transit. The first argument is the receiver.
  var interceptor: ((NodeID, [UInt8]) throws -> [UInt8])?
  private var boots: UInt64 = 0
  private var requests: UInt64 = 0
  private let limits: NodeLimits
  var resources: Resources
  private let retention: Nanoseconds

  /// The memory, disk, Raft, scrub and placement settings of each node.
  struct Resources {
    var frames = 512
    var segmentBytes: UInt64 = 256 << 10
    var logBytesMax: UInt64 = 8 << 20
    var scrubEvery = Nanoseconds.zero
    var retiredTablesMax = 0
    var hasDefaultRetention = false
    /// The size of the cache of applied Raft entries.
    var cacheBytesMax = RaftSettings().cacheBytesMax
    var appendBytesMax = RaftSettings().appendBytesMax
    var waitingBytesMax = JournalSettings().waitingBytesMax
    var placement = PlacementSettings()
    var changes = ChangeSettings()
    var transactions = TransactionSettings()
    /// Maps a node number to the cluster versions that its binary supports. A cluster starts at the oldest one. By default it
    /// therefore records no version, and its log has only the test's commands.
    var versions: (UInt32) -> VersionRange = { _ in .readable }
    /// Maps a node number to the size limit of its page file, in pages.
    var pagesMax: (UInt32) -> UInt32 = { _ in 2048 }
    var storage: (UInt32) -> StorageProtection = { _ in .plaintext }
    /// Maps a node number to the pool from which it borrows disk space.
    var diskPool: (UInt32) -> (any DiskPool)? = { _ in nil }
  }

  static func identity(_ node: UInt32) -> StoreIdentity {
    StoreIdentity(
      cluster: Array(1...16), node: NodeID(node), lane: LaneID(0), incarnation: Incarnation(UInt64(node) * 17),
      directory: UInt64(node) * 1000)
  }

  static func initialVoters(_ count: Int) -> Configuration {
    Configuration(
      voters: (1...UInt32(count)).map { Member(node: NodeID($0), incarnation: identity($0).incarnation) })
  }

  static func settings(_ node: UInt32, of count: Int, _ limits: NodeLimits = NodeLimits()) -> NodeSettings {
    NodeSettings(
      clusterName: "test", clusterID: "00", node: NodeID(node),
      addresses: (1...UInt32(count)).map { (node: NodeID($0), address: "n\($0)") }, version: "0", limits: limits,
      seed: UInt64(node))
  }

  static func open(
    _ files: MemoryFiles, _ identity: StoreIdentity, of count: Int, nonce: UInt64,
    now: Instant, _ limits: NodeLimits = NodeLimits(), _ resources: Resources = Resources(),
    _ retention: Nanoseconds = .zero
  ) throws(OpenError) -> Node {
    var journal = JournalSettings()
    journal.segmentBytes = resources.segmentBytes
    journal.logBytesMax = resources.logBytesMax
    journal.reserveBytes = 1 << 20
    journal.waitingBytesMax = resources.waitingBytesMax
    var store = StoreLimits(framesMax: resources.frames, pagesMax: resources.pagesMax(identity.node.rawValue))
    store.growPages = 64
    var settings = settings(identity.node.rawValue, of: count, limits)
    settings.historyRetention = retention
    settings.retiredTablesMax = resources.retiredTablesMax
    settings.hasDefaultRetention = resources.hasDefaultRetention
    (settings.scrubEvery, settings.placement) = (resources.scrubEvery, resources.placement)
    settings.changes = resources.changes
    settings.transactions = resources.transactions
    settings.storage = resources.storage(identity.node.rawValue)
    settings.diskPool = resources.diskPool(identity.node.rawValue)
    settings.supportedVersions = resources.versions(identity.node.rawValue)
    (settings.raft.cacheBytesMax, settings.raft.appendBytesMax) = (resources.cacheBytesMax, resources.appendBytesMax)
    var boots = files.boots
    let node = try Node.open(
      settings, identity: identity, start: boots.begin(nonce: nonce, peers: PeerMemory(file: files.peers)),
      files: files,
      storeLimits: store, journalSettings: journal, now: now)
    boots.noteFound(node.durableSequence)
    files.boots = boots
    return node
  }

  init(
    _ count: Int, limits: NodeLimits = NodeLimits(), resources: Resources = Resources(), retention: Nanoseconds = .zero
  ) throws {
    self.limits = limits
    self.resources = resources
    self.retention = retention
    for number in 1...UInt32(count) {
      let identity = Harness.identity(number)
      let files = MemoryFiles(pages: formatLane(identity: identity, initialVoters: Harness.initialVoters(count)))
      let version = resources.versions(number).oldest
      if version > .first { files.peers = PeerMemory.initialFile(at: version) }
      boots += 1
      let node = try Harness.open(files, identity, of: count, nonce: boots, now: now, limits, resources, retention)
      machines.append(Machine(identity: identity, files: files, node: node))
    }
    for machine in machines { deliver(machine, .turnEnded) }
    connect()
  }

  /// Returns a single-node cluster with a table `t` that has the text columns `k` (the key) and `v`.
  static func withTextTable(
    _ limits: NodeLimits, frames: Int, segmentBytes: UInt64
  ) throws -> (Harness, Machine) {
    let resources = Resources(frames: frames, segmentBytes: segmentBytes, logBytesMax: 16 * segmentBytes)
    let world = try Harness(1, limits: limits, resources: resources)
    let node = try world.elect()
    let table =
      #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    world.request(node, .createTable(body: Array(table.utf8)))
    return (world, node)
  }

  /// Restarts a node from its files, as after a crash.
  func restart(_ index: Int) throws {
    let machine = machines[index]
    boots += 1
    machine.effects = NodeEffects()
    machine.reads = []
    machine.node = try Harness.open(
      machine.files, machine.identity, of: machines.count, nonce: boots, now: now,
      limits, resources, retention)
    deliver(machine, .turnEnded)
    connect()
  }

  /// Adds a machine with an empty disk. It replaces any machine with the same number, as after a disk loss.
  @discardableResult
  func join(_ number: UInt32, incarnation: UInt64? = nil) throws -> Machine {
    var identity = Harness.identity(number)
    if let incarnation {
      identity.incarnation = Incarnation(incarnation)
      identity.directory = incarnation
    }
    let files = MemoryFiles(pages: formatLane(identity: identity, initialVoters: .unknown))
    boots += 1
    machines.removeAll { $0.identity.node.rawValue == number }
    let node = try Harness.open(
      files, identity, of: max(Int(number), machines.count), nonce: boots, now: now, limits, resources, retention)
    let machine = Machine(identity: identity, files: files, node: node)
    machines.append(machine)
    deliver(machine, .turnEnded)
    connect()
    return machine
  }

  func connect() {
    for machine in machines {
      for other in machines where other !== machine { deliver(machine, .linkOpened(other.identity.node)) }
    }
    settle()
  }

  func deliver(_ machine: Machine, _ event: NodeEvent) { machine.node.step(event, at: now, into: &machine.effects) }

  /// Starts a request of a session in its main slot. The reply is added to the machine's `sessionReplies`.
  func start(_ calls: [SessionCall], in session: SessionID, on machine: Machine) {
    let local = machine.node.localSession(session)
    var reply: SessionReply?
    machine.node.runLocalSessions(at: now, into: &machine.effects) { reply = local.start(SessionRequest(.main, calls)) }
    if let reply { machine.effects.sessionReplies.append((session, reply)) }
  }

  func rollBack(in session: SessionID, on machine: Machine) {
    let local = machine.node.localSession(session)
    machine.node.runLocalSessions(at: now, into: &machine.effects) { local.rollBack(.main) }
  }

  /// Ends turns and performs effects until no node produces any more.
  func settle() {
    var hasProgress = true
    while hasProgress {
      hasProgress = false
      for machine in machines {
        deliver(machine, .turnEnded)
        var effects = NodeEffects()
        swap(&effects, &machine.effects)
        if perform(effects, machine) || machine.hasBackgroundTasks { hasProgress = true }
        machine.node.checkInvariants()
      }
    }
  }

  private func perform(_ effects: NodeEffects, _ machine: Machine) -> Bool {
    for effect in effects.journal { performJournal(effect, machine) }
    for effect in effects.checkpoint { performCheckpoint(effect, machine) }
    machine.pageReadsPerTurnMax = max(machine.pageReadsPerTurnMax, effects.pageReads.count)
    if !effects.pageReads.isEmpty { machine.pageReadRounds += 1 }
    for read in effects.scrubReads { performScrub(read, machine) }
    for read in effects.pageReads where !machine.losesPageReads {
      let start = Int(read.fileOffset)
      let bytes = Array(machine.files.pages[start..<start + read.count])
      bytes.withUnsafeBytes { machine.node.pageLoaded(read, bytes: $0, at: now, into: &machine.effects) }
    }
    if let start = machine.node.openedStart { machine.files.boots.noteOpened(start) }
    if let write = effects.peerMemory, !machine.holdsPeerMemory {
      machine.files.peers.replaceSubrange(Int(write.offset)..<Int(write.offset) + write.bytes.count, with: write.bytes)
      deliver(machine, .peerMemoryWritten(isDurable: true))
    }
    for (to, payload) in effects.sends where !isCut(machine.identity.node, to) {
      guard let target = machines.first(where: { $0.identity.node == to }) else { continue }
      let delivered = (try? interceptor?(to, payload)) ?? payload
      deliver(target, .received(from: machine.identity.node, payload: delivered))
    }
    // A further machine with the same number is a clone, to which no link leads.
    for (to, payload) in effects.directReplies where !isCut(machine.identity.node, to) {
      for clone in machines.filter({ $0.identity.node == to }).dropFirst() {
        deliver(clone, .received(from: machine.identity.node, payload: payload))
      }
    }
    for (id, reply) in effects.replies { machine.replies.append((id.rawValue, reply)) }
    for query in effects.diagnosticQueries {
      deliver(machine, .diagnosticAnswered(query, Reply(outcome: .text, body: Array("\(machine.identity.node)".utf8))))
    }
    machine.sessionReplies += effects.sessionReplies.map(\.1)
    if effects.drained { machine.drained = true }
    machine.notices += effects.notices
    machine.spans += effects.spans
    return !effects.journal.isEmpty || !effects.checkpoint.isEmpty || !effects.pageReads.isEmpty
      || !effects.sends.isEmpty || !effects.scrubReads.isEmpty || effects.peerMemory != nil
      || !effects.diagnosticQueries.isEmpty
  }

  private func performScrub(_ read: ScrubRead, _ machine: Machine) {
    machine.scrubs.append((read, now))
    if machine.failsScrubs { return deliver(machine, .scrubReadFailed(read, errno: 5)) }
    let bytes =
      switch read {
      case .page(let page): Array(machine.files.pages[Int(page.fileOffset)..<Int(page.fileOffset) + page.count])
      case .log(let chunk):
        Array(
          machine.files.segments.first { $0.number == chunk.file }?
            .bytes[Int(chunk.offset)..<Int(chunk.offset) + chunk.count] ?? [])
      }
    bytes.withUnsafeBytes { machine.node.scrubbed(read, bytes: $0, at: now, into: &machine.effects) }
  }

  private func isCut(_ a: NodeID, _ b: NodeID) -> Bool {
    isolated.contains(a.rawValue) || isolated.contains(b.rawValue) || !cuts.isEmpty && cuts.contains([a, b])
  }

  private func performJournal(_ effect: JournalEffect, _ machine: Machine) {
    switch effect {
    case .write(let write):
      guard !machine.holdsLog else { return }
      machine.files.writeLog(write.file, write.offset, machine.node.bytes(of: write))
      deliver(machine, .journal(.written(write.id)))
    case .prepare where machine.holdsSegments: machine.heldSegments.append(effect)
    case .prepare(let prepare) where prepare.isFresh && machine.isDiskFull:
      deliver(machine, .journal(.segmentFailed(file: prepare.file, errno: Harness.noSpaceErrno)))
    case .prepare(let prepare):
      machine.files.prepare(prepare.file, bytes: prepare.bytes)
      deliver(machine, .journal(.segmentReady(file: prepare.file)))
    case .remove(let file): machine.files.segments.removeAll { $0.number == file }
    case .read(let read) where machine.holdsReads: machine.reads.append(read)
    case .read(let read): performRead(read, machine)
    default: break
    }
  }

  private func performRead(_ read: JournalRead, _ machine: Machine) {
    machine.readCount += 1
    let bytes = machine.files.segments.first { $0.number == read.file }?.bytes ?? []
    Array(bytes[Int(read.offset)..<Int(read.offset) + read.count]).withUnsafeBytes {
      machine.node.logRead(read.id, bytes: $0, at: now, into: &machine.effects)
    }
  }

  /// Completes the held log reads in reverse order.
  func completeReads(_ machine: Machine) {
    let reads = machine.reads
    machine.reads = []
    for read in reads.reversed() { performRead(read, machine) }
    settle()
  }

  private func performCheckpoint(_ effect: CheckpointEffect, _ machine: Machine) {
    let pages = machine.files
    switch effect {
    case .grow where machine.isDiskFull: deliver(machine, .checkpoint(.failed(.grow, errno: Harness.noSpaceErrno)))
    case .grow(let bytes):
      pages.pages.append(contentsOf: [UInt8](repeating: 0, count: max(0, Int(bytes) - pages.pages.count)))
      deliver(machine, .checkpoint(.grown))
    case .shrink(let bytes):
      pages.pages.removeLast(max(0, pages.pages.count - Int(bytes)))
      machine.shrinks += 1
      deliver(machine, .checkpoint(.shrunk))
    case .writePage where machine.holdsPages: machine.heldPages.append(effect)
    case .writePage(let page, let offset):
      machine.pagesWritten += 1
      pages.pages.overwrite(at: Int(offset), with: machine.node.bytes(of: page))
      deliver(machine, .checkpoint(.written(page)))
    case .sync: deliver(machine, .checkpoint(.synced))
    case .writeSuperblock(let page, let offset):
      pages.pages.overwrite(at: Int(offset), with: machine.node.bytes(of: page))
      machine.checkpoints += 1
      deliver(machine, .checkpoint(.superblockWritten))
    default: break
    }
  }

  // MARK: - Test actions

  /// Advances the clock in steps of 5 ms. As in a server, a node gets a tick only when its deadline is due.
  func pass(_ length: Nanoseconds) {
    let end = now + length
    settle()
    while now < end {
      now = now + .milliseconds(5)
      let due = machines.filter { $0.node.nextDeadline <= now }
      for machine in due { deliver(machine, .tick) }
      if !due.isEmpty { settle() }
    }
  }

  /// Raises the cluster version to this release's newest. The system shard needs a leader.
  func finalize() {
    for machine in machines { deliver(machine, .clusterVersionHeard(VersionRange.release.newest)) }
    pass(.milliseconds(200))
  }

  /// Completes the first `count` held page writes.
  func releasePages(_ count: Int, of machine: Machine) {
    let released = machine.heldPages.prefix(count)
    machine.heldPages.removeFirst(released.count)
    machine.holdsPages = false
    for effect in released { performCheckpoint(effect, machine) }
    machine.holdsPages = true
    settle()
  }

  func releaseSegments(of machine: Machine) {
    machine.holdsSegments = false
    for effect in machine.heldSegments { performJournal(effect, machine) }
    machine.heldSegments = []
    settle()
  }

  /// Waits until the system shard and the first table have leaders. Returns the table's leader once it can serve reads.
  func elect() throws -> Machine {
    for _ in 0..<400 {
      pass(.milliseconds(10))
      let leader = machines.first { $0.node.rows.isLeader && !isolated.contains($0.identity.node.rawValue) }
      let system = machines.first { $0.node.isLeader && !isolated.contains($0.identity.node.rawValue) }
      if let leader, system != nil, leader.node.rows.raft.canServeRead(at: now) { return leader }
    }
    throw NoLeaderError()
  }

  struct NoLeaderError: Error {}

  /// Returns the current leader of the first table, after waiting for any leader change to finish.
  func leader() throws -> Machine {
    let leaders = machines.filter { $0.node.rows.isLeader && !isolated.contains($0.identity.node.rawValue) }
    if let leader = leaders.first, leaders.count == 1, !leader.node.rows.raft.isTransferring { return leader }
    return try elect()
  }

  /// ENOSPC.
  static let noSpaceErrno: Int32 = 28

  @discardableResult
  func request(
    _ machine: Machine, _ operation: Operation, timeout: Nanoseconds = .seconds(10)
  ) -> UInt64 {
    defer { settle() }
    return begin(machine, operation, timeout: timeout)
  }

  /// Submits a request without ending the turn, so that the next request arrives in the same turn.
  func begin(
    _ machine: Machine, _ operation: Operation, timeout: Nanoseconds = .seconds(10), responseBytesMax: Int = .max,
    trace: SpanContext? = nil
  ) -> UInt64 {
    requests += 1
    var request = Request(id: RequestID(requests), deadline: now + timeout, operation: operation)
    request.responseBytesMax = responseBytesMax
    request.trace = trace.map { RequestTrace(parent: $0, receivedAt: now) }
    deliver(machine, .requested(request))
    return requests
  }

  func reply(_ id: UInt64) -> Reply? {
    for machine in machines {
      if let found = machine.replies.first(where: { $0.id == id }) { return found.reply }
    }
    return nil
  }

  /// Returns the payload without the Raft messages that match `isLost`.
  static func dropping(from payload: [UInt8], where isLost: (RaftMessage) -> Bool) throws -> [UInt8] {
    var rest = ByteWriter(continuing: Array(payload[..<PayloadEnvelope.byteCount]))
    for message in try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount) {
      if case .raft(let raft) = message, isLost(raft) { continue }
      message.encode(into: &rest)
    }
    return rest.bytes
  }

  /// Creates a table with a replica on every node.
  static let createTable = Operation.createTable(
    body: Array(
      #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"int64"}],"primary_key":["k"],"replicas":9}"#
        .utf8))
  static func put(_ value: Int) -> Operation {
    .put(RowPath(table: "t", key: Array("a".utf8)), body: Array("{\"v\":\(value)}".utf8), .none)
  }
  static let get = Operation.get(RowPath(table: "t", key: Array("a".utf8)), columns: nil)
}
