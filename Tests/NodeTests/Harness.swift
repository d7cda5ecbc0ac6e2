// One to three nodes in memory, driven by hand: disks complete at once unless held, links deliver at once unless cut,
// and time stands still unless a test moves it.

import FSJournal
import FSPlacement
import FSPrimitives
import FSRaft
import FSStore
import TestScale
import Testing

@testable import FSNode

/// Tables has one too.
typealias NodeReply = Reply

/// A lane's files in memory. Everything written is durable.
final class MemoryFiles: LaneFiles {
  var pages: [UInt8]
  var segments: [(number: UInt32, bytes: [UInt8])] = []

  var boots = Boots(directory: 0)
  var peers = [UInt8](repeating: 0, count: PeerMemory.fileBytes)

  init(pages: [UInt8]) { self.pages = pages }

  /// A backup.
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
    /// Log writes are ordered, but do not complete.
    var holdsLog = false
    /// Page writes are ordered, but do not complete; only these were.
    var holdsPages = false
    var heldPages: [CheckpointEffect] = []
    var pagesWritten = 0
    /// Segments of the log are ordered, and take their time.
    var holdsSegments = false
    var heldSegments: [JournalEffect] = []
    /// Nothing on its disk can grow.
    var isDiskFull = false
    /// How often its page file was cut off.
    var shrinks = 0
    /// Reads of the log wait for `completeReads`.
    var holdsReads = false
    var reads: [JournalRead] = []
    /// Pages are ordered, and never come.
    var losesPageReads = false
    /// The most pages that were ordered in one turn.
    var pagesOrderedMax = 0
    /// Reads of the log that were performed.
    var readCount = 0
    /// Scrubbing reads, and when they were ordered; all fail if wanted.
    var scrubs: [(read: ScrubRead, at: Instant)] = []
    var failsScrubs = false
    var notices: [Notice] = []
    var replies: [(id: UInt64, reply: Reply)] = []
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
  /// These nodes hear nobody, and nobody hears them.
  var isolated: Set<UInt32> = []
  /// What becomes of a payload on its way.
  var tampers: ((NodeID, [UInt8]) throws -> [UInt8])?
  private var boots: UInt64 = 0
  private var requests: UInt64 = 0
  private let limits: NodeLimits
  var room: Room
  private let retention: Nanoseconds

  /// Memory and log of each node, and whether it scrubs.
  struct Room {
    var frames = 512
    var segmentBytes: UInt64 = 256 << 10
    var logBytesMax: UInt64 = 8 << 20
    var scrubEvery = Nanoseconds.zero
    /// Entries that Raft keeps in memory though they are applied.
    var cacheBytesMax = RaftSettings().cacheBytesMax
    var appendBytesMax = RaftSettings().appendBytesMax
    var waitingBytesMax = JournalSettings().waitingBytesMax
    var placement = PlacementSettings()
    /// By node.
    var pagesMax: (UInt32) -> UInt32 = { _ in 2048 }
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
    now: Instant, _ limits: NodeLimits = NodeLimits(), _ room: Room = Room(), _ retention: Nanoseconds = .zero
  ) throws(OpenError) -> Node {
    var journal = JournalSettings()
    journal.segmentBytes = room.segmentBytes
    journal.logBytesMax = room.logBytesMax
    journal.reserveBytes = 1 << 20
    journal.waitingBytesMax = room.waitingBytesMax
    var store = StoreLimits(framesMax: room.frames, pagesMax: room.pagesMax(identity.node.rawValue))
    store.growPages = 64
    var settings = settings(identity.node.rawValue, of: count, limits)
    settings.historyRetention = retention
    (settings.scrubEvery, settings.placement) = (room.scrubEvery, room.placement)
    (settings.raft.cacheBytesMax, settings.raft.appendBytesMax) = (room.cacheBytesMax, room.appendBytesMax)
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
    _ count: Int, limits: NodeLimits = NodeLimits(), room: Room = Room(), retention: Nanoseconds = .zero
  ) throws {
    self.limits = limits
    self.room = room
    self.retention = retention
    for number in 1...UInt32(count) {
      let identity = Harness.identity(number)
      let files = MemoryFiles(pages: formatLane(identity: identity, initialVoters: Harness.initialVoters(count)))
      boots += 1
      let node = try Harness.open(files, identity, of: count, nonce: boots, now: now, limits, room, retention)
      machines.append(Machine(identity: identity, files: files, node: node))
    }
    for machine in machines { tell(machine, .turnEnded) }
    connect()
  }

  /// One node that leads, with a table `t` of texts: key `k`, value `v`.
  static func withTexts(
    _ limits: NodeLimits, frames: Int, segmentBytes: UInt64
  ) throws -> (Harness, Machine) {
    let room = Room(frames: frames, segmentBytes: segmentBytes, logBytesMax: 16 * segmentBytes)
    let world = try Harness(1, limits: limits, room: room)
    let node = try world.elect()
    let table =
      #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    world.request(node, .createTable(body: Array(table.utf8)))
    return (world, node)
  }

  /// A process starts again on what its disk holds.
  func restart(_ index: Int) throws {
    let machine = machines[index]
    boots += 1
    machine.effects = NodeEffects()
    machine.reads = []
    machine.node = try Harness.open(
      machine.files, machine.identity, of: machines.count, nonce: boots, now: now,
      limits, room, retention)
    tell(machine, .turnEnded)
    connect()
  }

  /// A machine that knows nobody's log, with an empty disk: another one, or in the place of one that lost its disk.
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
      files, identity, of: max(Int(number), machines.count), nonce: boots, now: now, limits, room, retention)
    let machine = Machine(identity: identity, files: files, node: node)
    machines.append(machine)
    tell(machine, .turnEnded)
    connect()
    return machine
  }

  func connect() {
    for machine in machines {
      for other in machines where other !== machine { tell(machine, .linkOpened(other.identity.node)) }
    }
    settle()
  }

  func tell(_ machine: Machine, _ event: NodeEvent) { machine.node.step(event, at: now, into: &machine.effects) }

  /// Ends turns and performs orders until nothing more is ordered.
  func settle() {
    var isMoving = true
    while isMoving {
      isMoving = false
      for machine in machines {
        tell(machine, .turnEnded)
        var effects = NodeEffects()
        swap(&effects, &machine.effects)
        if perform(effects, machine) { isMoving = true }
        machine.node.checkInvariants()
      }
    }
  }

  private func perform(_ effects: NodeEffects, _ machine: Machine) -> Bool {
    for order in effects.journal { performJournal(order, machine) }
    for order in effects.checkpoint { performCheckpoint(order, machine) }
    machine.pagesOrderedMax = max(machine.pagesOrderedMax, effects.pageReads.count)
    for read in effects.scrubReads { performScrub(read, machine) }
    for read in effects.pageReads where !machine.losesPageReads {
      let start = Int(read.fileOffset)
      let bytes = Array(machine.files.pages[start..<start + read.count])
      bytes.withUnsafeBytes { machine.node.pageLoaded(read, bytes: $0, at: now, into: &machine.effects) }
    }
    if let start = machine.node.openedStart { machine.files.boots.noteOpened(start) }
    if let write = effects.peerMemory {
      machine.files.peers.replaceSubrange(Int(write.offset)..<Int(write.offset) + write.bytes.count, with: write.bytes)
      tell(machine, .peerMemoryWritten(isDurable: true))
    }
    for (to, payload) in effects.sends where !isCut(machine.identity.node, to) {
      guard let target = machines.first(where: { $0.identity.node == to }) else { continue }
      let came = (try? tampers?(to, payload)) ?? payload
      tell(target, .received(from: machine.identity.node, payload: came))
    }
    for (id, reply) in effects.replies { machine.replies.append((id.rawValue, reply)) }
    if effects.drained { machine.drained = true }
    machine.notices += effects.notices
    return !effects.journal.isEmpty || !effects.checkpoint.isEmpty || !effects.pageReads.isEmpty
      || !effects.sends.isEmpty || !effects.scrubReads.isEmpty || effects.peerMemory != nil
  }

  private func performScrub(_ read: ScrubRead, _ machine: Machine) {
    machine.scrubs.append((read, now))
    if machine.failsScrubs { return tell(machine, .scrubReadFailed(read, errno: 5)) }
    let bytes =
      switch read {
      case .page(let page): Array(machine.files.pages[Int(page.fileOffset)..<Int(page.fileOffset) + page.count])
      case .log(let piece):
        Array(
          machine.files.segments.first { $0.number == piece.file }?
            .bytes[Int(piece.offset)..<Int(piece.offset) + piece.count] ?? [])
      }
    bytes.withUnsafeBytes { machine.node.scrubbed(read, bytes: $0, at: now, into: &machine.effects) }
  }

  private func isCut(_ a: NodeID, _ b: NodeID) -> Bool {
    isolated.contains(a.rawValue) || isolated.contains(b.rawValue)
  }

  private func performJournal(_ order: JournalEffect, _ machine: Machine) {
    switch order {
    case .write(let write):
      guard !machine.holdsLog else { return }
      machine.files.writeLog(write.file, write.offset, machine.node.bytes(of: write))
      tell(machine, .journal(.written(write.id)))
    case .prepare where machine.holdsSegments: machine.heldSegments.append(order)
    case .prepare(let prepare) where prepare.isFresh && machine.isDiskFull:
      tell(machine, .journal(.segmentFailed(file: prepare.file, errno: Harness.noRoom)))
    case .prepare(let prepare):
      machine.files.prepare(prepare.file, bytes: prepare.bytes)
      tell(machine, .journal(.segmentReady(file: prepare.file)))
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

  /// The reads that wait complete, the last one first.
  func completeReads(_ machine: Machine) {
    let reads = machine.reads
    machine.reads = []
    for read in reads.reversed() { performRead(read, machine) }
    settle()
  }

  private func performCheckpoint(_ order: CheckpointEffect, _ machine: Machine) {
    let pages = machine.files
    switch order {
    case .grow where machine.isDiskFull: tell(machine, .checkpoint(.failed(.grow, errno: Harness.noRoom)))
    case .grow(let bytes):
      pages.pages.append(contentsOf: [UInt8](repeating: 0, count: max(0, Int(bytes) - pages.pages.count)))
      tell(machine, .checkpoint(.grown))
    case .shrink(let bytes):
      pages.pages.removeLast(max(0, pages.pages.count - Int(bytes)))
      machine.shrinks += 1
      tell(machine, .checkpoint(.shrunk))
    case .writePage where machine.holdsPages: machine.heldPages.append(order)
    case .writePage(let page, let offset):
      machine.pagesWritten += 1
      pages.pages.overwrite(at: Int(offset), with: machine.node.bytes(of: page))
      tell(machine, .checkpoint(.written(page)))
    case .sync: tell(machine, .checkpoint(.synced))
    case .writeSuperblock(let page, let offset):
      pages.pages.overwrite(at: Int(offset), with: machine.node.bytes(of: page))
      machine.checkpoints += 1
      tell(machine, .checkpoint(.superblockWritten))
    default: break
    }
  }

  // MARK: - What tests say

  /// Lets time pass in steps of 5 ms, with ticks. As in a server there is no turn when nothing is due.
  func pass(_ length: Nanoseconds) {
    let end = now + length
    settle()
    while now < end {
      now = now + .milliseconds(5)
      let due = machines.filter { $0.node.nextDeadline <= now }
      for machine in due { tell(machine, .tick) }
      if !due.isEmpty { settle() }
    }
  }

  /// Lets so many of the page writes that were held complete.
  func releasePages(_ count: Int, of machine: Machine) {
    let released = machine.heldPages.prefix(count)
    machine.heldPages.removeFirst(released.count)
    machine.holdsPages = false
    for order in released { performCheckpoint(order, machine) }
    machine.holdsPages = true
    settle()
  }

  func releaseSegments(of machine: Machine) {
    machine.holdsSegments = false
    for order in machine.heldSegments { performJournal(order, machine) }
    machine.heldSegments = []
    settle()
  }

  /// Waits until somebody leads and everybody knows.
  func elect() throws -> Machine {
    for _ in 0..<400 {
      pass(.milliseconds(10))
      let leader = machines.first { $0.node.rows.isLeader && !isolated.contains($0.identity.node.rawValue) }
      let system = machines.first { $0.node.isLeader && !isolated.contains($0.identity.node.rawValue) }
      if let leader, system != nil, leader.node.rows.raft.canServeRead(at: now) { return leader }
    }
    throw NobodyLeads()
  }

  struct NobodyLeads: Error {}

  /// Who leads now; after a change of leader only once it is settled.
  func leader() throws -> Machine {
    let leaders = machines.filter { $0.node.rows.isLeader && !isolated.contains($0.identity.node.rawValue) }
    if let leader = leaders.first, leaders.count == 1, !leader.node.rows.raft.isTransferring { return leader }
    return try elect()
  }

  /// ENOSPC.
  static let noRoom: Int32 = 28

  @discardableResult
  func request(
    _ machine: Machine, _ operation: Operation, timeout: Nanoseconds = .seconds(10)
  ) -> UInt64 {
    defer { settle() }
    return begin(machine, operation, timeout: timeout)
  }

  /// A request that comes in the same turn as the next one.
  func begin(
    _ machine: Machine, _ operation: Operation, timeout: Nanoseconds = .seconds(10), responseBytesMax: Int = .max
  ) -> UInt64 {
    requests += 1
    var request = Request(id: RequestID(requests), deadline: now + timeout, operation: operation)
    request.responseBytesMax = responseBytesMax
    tell(machine, .requested(request))
    return requests
  }

  func reply(_ id: UInt64) -> Reply? {
    for machine in machines {
      if let found = machine.replies.first(where: { $0.id == id }) { return found.reply }
    }
    return nil
  }

  /// The payload without some of Raft's messages.
  static func dropping(from payload: [UInt8], where isLost: (RaftMessage) -> Bool) throws -> [UInt8] {
    var rest = ByteWriter(continuing: Array(payload[..<PayloadEnvelope.byteCount]))
    for message in try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount) {
      if case .raft(let raft) = message, isLost(raft) { continue }
      message.encode(into: &rest)
    }
    return rest.bytes
  }

  /// On every node.
  static let createTable = Operation.createTable(
    body: Array(
      #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"int64"}],"primary_key":["k"],"replicas":9}"#
        .utf8))
  static func put(_ value: Int) -> Operation {
    .put(RowPath(table: "t", key: Array("a".utf8)), body: Array("{\"v\":\(value)}".utf8), .none)
  }
  static let get = Operation.get(RowPath(table: "t", key: Array("a".utf8)), columns: nil)
}
