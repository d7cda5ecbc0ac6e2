import FSAPI
import FSEncoding
import FSJournal
import FSNode
import FSPrimitives
import FSRaft
import FSStore

/// A single-node cluster that is driven synchronously and knows only what its files contain. Disk operations complete
/// immediately, and time jumps to the next deadline.
package final class SoloNode {
  package static let identity = StoreIdentity(
    cluster: Array(1...16), node: NodeID(1), lane: LaneID(0), incarnation: Incarnation(0x1234),
    directory: 0xD1)
  package static let initialVoters = Configuration(voters: [
    Member(node: NodeID(1), incarnation: identity.incarnation)
  ])
  package static let segmentBytes = 64 << 10

  /// A directory as `fscluster init` creates it.
  package static var fresh: DirectoryImage {
    DirectoryImage(pages: formatLane(identity: identity, initialVoters: initialVoters))
  }

  private let node: Node
  private let files: any LaneFiles
  /// If nil, writes are discarded and the files stay unchanged.
  private let disk: ImageDisk?
  private var boots: Boots
  private var now = Instant(nanoseconds: 1_000_000_000)
  private var effects = NodeEffects()
  private var replies: [(id: UInt64, reply: Reply)] = []
  private var requests: UInt64 = 0
  package private(set) var isClosed = false

  /// Starts the node from the given files, as `Boot` does.
  package init(_ files: any LaneFiles, boots bytes: [UInt8]?, disk: ImageDisk? = nil) throws(SoloStartError) {
    self.files = files
    self.disk = disk
    do throws(DecodeError) {
      boots =
        try bytes.map { bytes throws(DecodeError) in try Boots(decoding: bytes) }
        ?? Boots(directory: SoloNode.identity.directory)
    } catch { throw .boots(error.message) }
    guard boots.directory == SoloNode.identity.directory else {
      throw .boots("it belongs to another directory")
    }
    let start = boots.begin(nonce: 7, peers: PeerMemory())
    do throws(OpenError) {
      let found = try readIdentity(files)
      guard found.node == SoloNode.identity.node, found.cluster == SoloNode.identity.cluster else {
        throw .anotherNode(found: found.node, expected: SoloNode.identity.node)
      }
      node = try Node.open(
        SoloNode.settings, identity: found, start: start, files: files,
        storeLimits: SoloNode.storeLimits,
        journalSettings: SoloNode.journalSettings, now: now)
    } catch { throw .open(error) }
    boots.noteFound(node.durableSequence)
    disk?.perform(.boots(boots.encoded()))
    turn()
    if let start = node.openedStart {
      boots.noteOpened(start)
      disk?.perform(.boots(boots.encoded()))
    }
  }

  private static var settings: NodeSettings {
    var limits = NodeLimits()
    limits.checkpointLogBytes = 70_000
    limits.checkpointPagesAtOnce = 1
    limits.checkpointTimeMax = .milliseconds(100)
    var settings = NodeSettings(
      clusterName: "solo", clusterID: "00", node: NodeID(1),
      addresses: [(node: NodeID(1), address: "n1")],
      version: "0",
      limits: limits, seed: 1)
    settings.supportedVersions = .readable
    return settings
  }

  private static var storeLimits: StoreLimits {
    var limits = StoreLimits(framesMax: 512, pagesMax: 2048)
    limits.growPages = 4
    return limits
  }

  private static var journalSettings: JournalSettings {
    var settings = JournalSettings()
    settings.segmentBytes = UInt64(segmentBytes)
    settings.logBytesMax = 12 * settings.segmentBytes
    settings.reserveBytes = 2 * settings.segmentBytes
    return settings
  }

  // MARK: Test interface

  /// The reason why the node has failed, if it has.
  package var failure: String? { node.failure?.text }
  package var checkpoints: UInt64 { node.statistics.checkpoints }

  /// Runs until the node is leader and has applied its whole log. Returns false if that does not happen.
  package func lead() -> Bool {
    for _ in 0..<300 where failure == nil {
      if node.isLeader, node.raft.canServeRead(at: now), node.appliedIndex == node.raft.commitIndex {
        return true
      }
      pass()
    }
    return false
  }

  /// Executes an operation and returns the reply, or nil if none arrives within a minute.
  package func execute(_ operation: Operation) -> Reply? {
    requests += 1
    let id = requests
    deliver(.requested(Request(id: RequestID(id), deadline: now + .seconds(60), operation: operation)))
    turn()
    for _ in 0..<300 where failure == nil {
      if let position = replies.firstIndex(where: { $0.id == id }) {
        return replies.remove(at: position).reply
      }
      pass()
    }
    return replies.first { $0.id == id }?.reply
  }

  /// Advances time by `length`.
  package func pass(_ length: Nanoseconds) {
    let end = now + length
    while now < end { pass(until: end) }
  }

  /// Writes pending entries and seals the log.
  package func close() -> Bool {
    deliver(.closeRequested)
    turn()
    for _ in 0..<300 where !node.isClosed { pass() }
    return node.isClosed
  }

  // MARK: Turns

  private func pass(until end: Instant = .never) {
    now = max(now + .milliseconds(1), min(node.nextDeadline, min(end, now + .seconds(1))))
    deliver(.tick)
    turn()
  }

  private func deliver(_ event: NodeEvent) { node.step(event, at: now, into: &effects) }

  private func turn() {
    var rounds = 0
    repeat {
      rounds += 1
      precondition(rounds < 10_000, "a turn ends: \(node.storeStatistics) \(node.journalStatistics)")
      deliver(.turnEnded)
      var batch = NodeEffects()
      swap(&batch, &effects)
      for effect in batch.journal { perform(effect) }
      for effect in batch.checkpoint { perform(effect) }
      for read in batch.pageReads { perform(read) }
      replies += batch.replies.map { ($0.id.rawValue, $0.reply) }
      guard !batch.journal.isEmpty || !batch.checkpoint.isEmpty || !batch.pageReads.isEmpty
      else { return }
    } while true
  }

  private func perform(_ effect: JournalEffect) {
    switch effect {
    case .write(let write):
      disk?.perform(.log(file: write.file, offset: Int(write.offset), Array(node.bytes(of: write))))
      deliver(.journal(.written(write.id)))
    case .prepare(let effect):
      if effect.isFresh { disk?.perform(.segment(file: effect.file, count: Int(effect.bytes))) }
      deliver(.journal(.segmentReady(file: effect.file)))
    case .remove(let file): disk?.perform(.removed(file: file))
    case .read(let read):
      withBuffer(read.count) { buffer in
        do throws(JournalReadError) {
          try files.read(file: read.file, offset: read.offset, into: buffer)
          node.logRead(read.id, bytes: UnsafeRawBufferPointer(buffer), at: now, into: &effects)
        } catch { deliver(.journal(.readFailed(read.id, errno: error.errno))) }
      }
    default: break
    }
  }

  private func perform(_ read: PageRead) {
    withBuffer(read.count) { buffer in
      do throws(JournalReadError) {
        try files.readPages(offset: read.fileOffset, into: buffer)
        node.pageLoaded(read, bytes: UnsafeRawBufferPointer(buffer), at: now, into: &effects)
      } catch { deliver(.pageReadFailed(read, errno: error.errno)) }
    }
  }

  private func withBuffer(_ count: Int, _ body: (UnsafeMutableRawBufferPointer) -> Void) {
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 4096)
    defer { buffer.deallocate() }
    body(buffer)
  }

  private func perform(_ effect: CheckpointEffect) {
    switch effect {
    case .grow(let bytes):
      disk?.perform(.grown(Int(bytes)))
      deliver(.checkpoint(.grown))
    case .writePage(let page, let offset):
      disk?.perform(.page(offset: Int(offset), Array(node.bytes(of: page))))
      deliver(.checkpoint(.written(page)))
    case .sync:
      disk?.perform(.synced)
      deliver(.checkpoint(.synced))
    case .writeSuperblock(let page, let offset):
      disk?.perform(.superblock(offset: Int(offset), Array(node.bytes(of: page))))
      deliver(.checkpoint(.superblockWritten))
    case .shrink: deliver(.checkpoint(.shrunk))  // no need to truncate the image
    case .awaitDiskSpace, .awaitLog, .finished, .failed: break
    }
  }
}

/// The reason why a `SoloNode` failed to start.
package enum SoloStartError: Error, CustomStringConvertible {
  case boots(String)
  case open(OpenError)

  package var description: String {
    switch self {
    case .boots(let text): "the boot history is corrupt: \(text)"
    case .open(let error): error.description
    }
  }
}
