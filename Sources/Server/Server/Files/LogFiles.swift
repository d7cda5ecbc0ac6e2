import FSJournal
import FSPrimitives
import FSRing
import FSSealing
import FSVolume
import Glibc

/// Performs the journal's writes, reads and segment preparations through the ring.
///
/// Blocks bypass the kernel's page cache, and each is durable when its write completes. Several writes may be in
/// flight.
///
/// With a sealer, blocks are encrypted into a separate buffer and decrypted in place.
package final class LogFiles {
  private let storage: any LaneStorage
  private var segments: [UInt32: FileChannel] = [:]
  private var writes = SlotTable<Write>()
  private var reads = SlotTable<Read>()
  private var scrubs = ScrubReads(.logScrub)
  /// The number of the segment that is being created.
  private var preparation: UInt32?
  private let ring: Ring
  private let sealer: Sealer?
  /// Reusable buffers for encrypted blocks, one block each. They are registered with the ring.
  private var freeBuffers: [IOBuffer] = []

  private struct Write {
    let id: WriteID
    let buffer: IOBuffer?
    let startedAt: Instant
    var transfer: Transfer
  }

  private struct Read {
    let id: ReadID
    let buffer: IOBuffer
    let count: Int
    var transfer: Transfer
  }

  /// The result of a completion.
  enum Outcome {
    /// The operation is still in progress.
    case inProgress
    case event(JournalEvent)
    /// The bytes of a completed read, valid until the next call.
    case bytes(ReadID, IOBuffer, count: Int)
  }

  init(storage: any LaneStorage, ring: Ring, sealer: Sealer?) {
    self.storage = storage
    self.ring = ring
    self.sealer = sealer
  }

  /// The latencies of durable writes.
  private(set) var writeTimes = Histogram()

  /// Returns how long the oldest write has been in flight. A disk that hangs adds nothing to `writeTimes`.
  func pendingWriteTime(at now: Instant) -> Nanoseconds {
    var oldest = now
    writes.forEach { _, write in oldest = min(oldest, write.startedAt) }
    return now - oldest
  }

  package static func name(of file: UInt32) -> String { LaneFile.segmentName(file) }

  private func segment(_ file: UInt32) throws(SystemError) -> FileChannel {
    if let open = segments[file] { return open }
    let open = try storage.channel(to: .segment(file), [.durable, .urgent])
    segments[file] = open
    return open
  }

  // MARK: - Requests

  /// Submits a write. `bytes` must stay valid until it completes. An immediate error is returned as the same event as a
  /// device error.
  func write(_ request: JournalWrite, _ bytes: UnsafeRawBufferPointer, at now: Instant) -> JournalEvent? {
    do throws(SystemError) {
      let file = try segment(request.file)
      let buffer = sealed(bytes)
      let written = buffer.map { UnsafeRawBufferPointer(rebasing: $0.memory.readOnly[..<bytes.count]) } ?? bytes
      let transfer = Transfer(writing: written, to: file, at: request.offset)
      let slot = writes.insert(Write(id: request.id, buffer: buffer, startedAt: now, transfer: transfer))
      transfer.submit(to: ring, token: Token(.logWrite, slot).rawValue)
      return nil
    } catch { return .writeFailed(request.id, errno: error.code) }
  }

  /// Returns a buffer with the encrypted block, or nil if encryption is off.
  private func sealed(_ block: UnsafeRawBufferPointer) -> IOBuffer? {
    guard let sealer, sealer.isSealing else { return nil }
    let buffer = freeBuffers.popLast() ?? makeBuffer()
    sealer.seal(.block, block, into: UnsafeMutableRawBufferPointer(rebasing: buffer.memory.bytes[..<block.count]))
    return buffer
  }

  private func makeBuffer() -> IOBuffer {
    let buffer = IOBuffer(count: JournalFormat.blockBytesMax)
    ring.register(buffer.memory.readOnly, owner: buffer)
    return buffer
  }

  func read(_ request: JournalRead) -> JournalEvent? {
    do throws(SystemError) {
      let file = try segment(request.file)
      let buffer = IOBuffer(count: request.count)
      let transfer = Transfer(reading: buffer.memory.bytes, from: file, at: request.offset)
      let slot = reads.insert(Read(id: request.id, buffer: buffer, count: request.count, transfer: transfer))
      transfer.submit(to: ring, token: Token(.logRead, slot).rawValue)
      return nil
    } catch { return .readFailed(request.id, errno: error.code) }
  }

  /// Submits a scrub read. Returns the errno if the file cannot be opened.
  func scrub(_ request: LogScrubRead) -> Int32? {
    do throws(SystemError) {
      scrubs.start(.log(request), try segment(request.file), at: request.offset, count: request.count, ring)
      return nil
    } catch { return error.code }
  }

  /// Starts preparing a segment. The journal requests the next one only after this one has completed.
  func prepare(_ request: SegmentPreparation) -> JournalEvent? {
    precondition(preparation == nil, "one segment is prepared at a time")
    do throws(SystemError) {
      if !request.isFresh {
        _ = try segment(request.file)
        return .segmentReady(file: request.file)
      }
      segments[request.file] = nil
      try storage.createSegment(request.file, bytes: request.bytes)
      preparation = request.file
      return nil
    } catch { return .segmentFailed(file: request.file, errno: error.code) }
  }

  /// Deletes a free segment.
  func remove(_ file: UInt32) throws(SystemError) {
    segments[file] = nil
    try storage.removeSegment(file)
  }

  // MARK: - Completions

  func writeCompleted(_ slot: Int, _ result: Int32, at now: Instant) -> Outcome {
    guard var write = writes[slot] else { preconditionFailure("a log write in flight completed") }
    switch write.transfer.advance(result) {
    case .inProgress:
      writes[slot] = write
      write.transfer.submit(to: ring, token: Token(.logWrite, slot).rawValue)
      return .inProgress
    case .complete:
      writes.remove(slot)
      if let buffer = write.buffer { freeBuffers.append(buffer) }
      writeTimes.record(now - write.startedAt)
      return .event(.written(write.id))
    case .failed(let errno):
      writes.remove(slot)
      return .event(.writeFailed(write.id, errno: errno))
    }
  }

  func readCompleted(_ slot: Int, _ result: Int32) -> Outcome {
    guard var read = reads[slot] else { preconditionFailure("a log read in flight completed") }
    switch read.transfer.advance(result) {
    case .inProgress:
      reads[slot] = read
      read.transfer.submit(to: ring, token: Token(.logRead, slot).rawValue)
      return .inProgress
    case .complete:
      reads.remove(slot)
      if let sealer { openBlocks(in: read.buffer.memory.bytes) { sealer.openInPlace(.block, $0) } }
      return .bytes(read.id, read.buffer, count: read.count)
    case .failed(let errno):
      reads.remove(slot)
      return .event(.readFailed(read.id, errno: errno))
    }
  }

  func scrubCompleted(_ slot: Int, _ result: Int32) -> ScrubReads.Outcome {
    let outcome = scrubs.completed(slot, result, ring)
    if case .bytes(_, let buffer) = outcome, let sealer {
      openBlocks(in: buffer.memory.bytes) { sealer.openInPlace(.block, $0) }
    }
    return outcome
  }

  func preparationCompleted(errno: Int32?) -> Outcome {
    guard let file = preparation.take() else { preconditionFailure("a segment is being prepared") }
    // A concurrent read may have opened the previous file with this number.
    segments[file] = nil
    return .event(errno.map { .segmentFailed(file: file, errno: $0) } ?? .segmentReady(file: file))
  }

  var inFlight: Int { writes.count + reads.count + scrubs.count + (preparation == nil ? 0 : 1) }
}
