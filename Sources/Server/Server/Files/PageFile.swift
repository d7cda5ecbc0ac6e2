import DequeModule
import FSNode
import FSRing
import FSSealing
import FSStore
import FSVolume
import Glibc

/// Performs the store's page reads and checkpoint I/O through the ring.
///
/// Pages bypass the kernel's page cache (O_DIRECT). One fdatasync makes all page writes of a checkpoint durable.
/// Superblocks are written through a durable channel, so they are durable when the write completes.
///
/// Pages are read directly into frames borrowed from the store and are never copied.
///
/// With a sealer, pages are encrypted into a separate buffer, because a frame has other readers while it is being
/// written. They are decrypted in place. Superblocks are not encrypted.
final class PageFile {
  private let storage: any LaneStorage
  private let file: FileChannel
  /// For the reads that requests wait for.
  private let urgent: FileChannel
  private let durable: FileChannel
  private let ring: Ring
  private let sealer: Sealer?
  private var reads = SlotTable<Read>()
  private var scrubs = ScrubReads(.pageScrub)
  /// Reads that wait for a free frame.
  private var waitingReads: Deque<PageRead> = []
  private var freeFrames: [LentFrame]
  /// The maximum number of reads in flight, which is also the number of borrowed frames.
  static let readsMax = 256
  private var writes = SlotTable<Write>()
  private var superblock: Write?
  private var freeBuffers: [IOBuffer] = []

  private struct Read {
    let request: PageRead
    let frame: LentFrame
    var transfer: Transfer
  }

  private struct Write {
    let page: PageID
    /// Holds the encrypted bytes.
    var buffer: IOBuffer?
    var transfer: Transfer
  }

  enum Outcome {
    case inProgress
    case event(CheckpointEvent)
    /// A page was read. Afterwards, pass the frame that the store lends in exchange to `recycle`.
    case page(PageRead, LentFrame)
    case readFailed(PageRead, errno: Int32)
  }

  /// `frames` must be `readsMax` frames borrowed from the store.
  init(storage: any LaneStorage, ring: Ring, sealer: Sealer?, frames: [LentFrame]) throws(SystemError) {
    freeFrames = frames
    file = try storage.channel(to: .pages, [])
    urgent = try storage.channel(to: .pages, .urgent)
    durable = try storage.channel(to: .pages, .durable)
    self.storage = storage
    self.ring = ring
    self.sealer = sealer
  }

  private(set) var pagesRead: UInt64 = 0
  private(set) var pagesWritten: UInt64 = 0

  // MARK: - Requests

  func read(_ request: PageRead) {
    guard let frame = freeFrames.popLast() else { return waitingReads.append(request) }
    let transfer = Transfer(reading: frame.bytes, from: urgent, at: request.fileOffset)
    let slot = reads.insert(Read(request: request, frame: frame, transfer: transfer))
    transfer.submit(to: ring, token: Token(.pageRead, slot).rawValue)
  }

  /// Reads a page from disk, even if it is cached.
  func scrub(_ request: PageScrubRead) {
    scrubs.start(.page(request), file, at: request.fileOffset, count: request.count, ring)
  }

  func write(_ page: PageID, _ bytes: UnsafeRawBufferPointer, at offset: UInt64) {
    let buffer = sealed(bytes)
    let transfer = Transfer(writing: buffer?.memory.readOnly ?? bytes, to: file, at: offset)
    let slot = writes.insert(Write(page: page, buffer: buffer, transfer: transfer))
    transfer.submit(to: ring, token: Token(.pageWrite, slot).rawValue)
  }

  /// Returns a buffer with the encrypted page, or nil if encryption is off or the page is being erased. An erased page
  /// is all zeros, so it has no header to take a nonce from.
  private func sealed(_ page: UnsafeRawBufferPointer) -> IOBuffer? {
    guard let sealer, sealer.isSealing, page.load(as: UInt64.self) != 0 else { return nil }
    let buffer = freeBuffers.popLast() ?? IOBuffer(count: page.count)
    sealer.seal(.page, page, into: buffer.memory.bytes)
    return buffer
  }

  func writeSuperblock(_ page: PageID, _ bytes: UnsafeRawBufferPointer, at offset: UInt64) {
    let transfer = Transfer(writing: bytes, to: durable, at: offset)
    superblock = Write(page: page, buffer: nil, transfer: transfer)
    transfer.submit(to: ring, token: Token(.superblockWrite).rawValue)
  }

  /// Grows the file and allocates its new blocks, so that writing them cannot fail with ENOSPC.
  func grow(to bytes: UInt64) { storage.growPages(to: bytes) }

  func synchronize() { file.synchronize(token: Token(.pageSync).rawValue) }

  // MARK: - Completions

  func readCompleted(_ slot: Int, _ result: Int32) -> Outcome {
    guard var read = reads[slot] else { preconditionFailure("a page read in flight completed") }
    switch read.transfer.advance(result) {
    case .inProgress:
      reads[slot] = read
      read.transfer.submit(to: ring, token: Token(.pageRead, slot).rawValue)
      return .inProgress
    case .complete:
      reads.remove(slot)
      pagesRead += 1
      sealer?.openInPlace(.page, read.frame.bytes)
      return .page(read.request, read.frame)
    case .failed(let errno):
      reads.remove(slot)
      recycle(read.frame)
      return .readFailed(read.request, errno: errno)
    }
  }

  func scrubCompleted(_ slot: Int, _ result: Int32) -> ScrubReads.Outcome {
    let outcome = scrubs.completed(slot, result, ring)
    if case .bytes(.page(let request), let buffer) = outcome, !request.isSuperblock {
      sealer?.openInPlace(.page, buffer.memory.bytes)
    }
    return outcome
  }

  /// Makes a frame available and starts the next waiting read.
  func recycle(_ frame: LentFrame) {
    freeFrames.append(frame)
    if let request = waitingReads.popFirst() { read(request) }
  }

  private func recycle(_ buffer: IOBuffer) {
    if freeBuffers.count < 64 { freeBuffers.append(buffer) }
  }

  func writeCompleted(_ slot: Int, _ result: Int32) -> Outcome {
    guard var write = writes[slot] else { preconditionFailure("a page write in flight completed") }
    switch write.transfer.advance(result) {
    case .inProgress:
      writes[slot] = write
      write.transfer.submit(to: ring, token: Token(.pageWrite, slot).rawValue)
      return .inProgress
    case .complete:
      writes.remove(slot)
      if let buffer = write.buffer { recycle(buffer) }
      pagesWritten += 1
      return .event(.written(write.page))
    case .failed(let errno):
      writes.remove(slot)
      return .event(.failed(.write, errno: errno))
    }
  }

  func superblockCompleted(_ result: Int32) -> Outcome {
    guard var write = superblock else { preconditionFailure("a superblock write in flight completed") }
    switch write.transfer.advance(result) {
    case .inProgress:
      superblock = write
      write.transfer.submit(to: ring, token: Token(.superblockWrite).rawValue)
      return .inProgress
    case .complete:
      superblock = nil
      return .event(.superblockWritten)
    case .failed(let errno):
      superblock = nil
      return .event(.failed(.superblock, errno: errno))
    }
  }

  func growCompleted(errno: Int32?) -> Outcome { .event(errno.map { .failed(.grow, errno: $0) } ?? .grown) }

  /// Truncates the file.
  func shrink(to bytes: UInt64) throws(SystemError) { try storage.shrinkPages(to: bytes) }

  func synchronizeCompleted(_ result: Int32) -> Outcome {
    .event(file.synchronizationError(result).map { .failed(.sync, errno: $0) } ?? .synced)
  }

  var inFlight: Int {
    reads.count + waitingReads.count + scrubs.count + writes.count + (superblock == nil ? 0 : 1)
  }
}
