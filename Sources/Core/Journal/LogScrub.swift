// Scrubbing rereads the blocks of all live segments from disk and verifies them as recovery does: checksum, location
// and chain. A pass runs from the oldest segment to the durable end of the log at the time that the pass started.
//
// Chunks are read sequentially, because only a block's header gives the offset of the next block. The pass skips
// segments that are freed in the meantime and those in which recovery found damage. Blocks still being written are past
// its end.

/// A request to read a chunk of a segment. Pass it to `LogScrub.completed` with the bytes.
package struct LogScrubRead: Hashable, Sendable {
  package let file: UInt32
  package let offset: UInt64
  package let count: Int
  let use: UInt64
}

package enum LogScrubVerdict: Equatable, Sendable {
  /// This many bytes were verified.
  case sound(bytes: Int)
  /// The segment was freed.
  case outdated
  case damaged(JournalFault)
}

package struct LogScrub: Sendable {
  /// The use number and offset of the next block.
  private var use: UInt64 = 0
  private var offset: UInt64 = 0
  /// The previous block, or nil if unknown.
  private var before: (sequence: UInt64, checksum: UInt32)?
  /// The end of the pass.
  private var end: (use: UInt64, offset: UInt64)?

  package init() {}

  /// Returns the next chunk to read, or nil at the end of the pass. Only one read may be in progress.
  package mutating func next(_ journal: Journal) -> LogScrubRead? {
    guard let last = journal.segments.current else { return nil }
    let end = self.end ?? (last.use, last.durableEnd)
    self.end = end
    for segment in journal.segments.live where segment.use >= use && segment.use <= end.use && !segment.isDamaged {
      if segment.use > use { enter(segment, isNext: isNext(segment, journal)) }
      let limit = segment.use == end.use ? min(end.offset, segment.durableEnd) : segment.durableEnd
      guard offset < limit else {
        // Nothing is durable after a segment whose last blocks are still being written.
        if segment.durableEnd < segment.end { return nil }
        continue
      }
      let count = Int(min(limit - offset, UInt64(JournalFormat.blockBytesMax)))
      return LogScrubRead(file: segment.file, offset: offset, count: count, use: use)
    }
    return nil
  }

  /// Returns whether the preceding segment was read to its end, so that the chain continues.
  private func isNext(_ segment: Segment, _ journal: Journal) -> Bool {
    guard let position = journal.segments.position(use: use) else { return false }
    return offset == journal.segments.live[position].end && journal.segments.position(use: segment.use) == position + 1
  }

  private mutating func enter(_ segment: Segment, isNext: Bool) {
    (use, offset) = (segment.use, 0)
    if !isNext { before = nil }
  }

  /// Verifies the decrypted bytes of a chunk.
  package mutating func completed(
    _ read: LogScrubRead, _ bytes: UnsafeRawBufferPointer, _ journal: Journal
  ) -> LogScrubVerdict {
    precondition(bytes.count == read.count, "a read must return the whole chunk")
    guard journal.segments.position(use: read.use) != nil else { return .outdated }
    var at = 0
    while at < bytes.count {
      let rest = UnsafeRawBufferPointer(rebasing: bytes[at...])
      // A block that extends past this chunk starts the next chunk.
      if at > 0, let length = BlockView.claimedLength(rest), length > rest.count { break }
      guard case .success(let block) = BlockView.verify(rest), isNext(block.header, read, at, journal) else {
        return .damaged(JournalFault(kind: .damage, file: read.file, offset: read.offset + UInt64(at), errno: 0))
      }
      before = (block.header.sequence, block.header.checksum)
      at += block.bytes.count
    }
    offset = read.offset + UInt64(at)
    return .sound(bytes: at)
  }

  private func isNext(_ header: BlockHeader, _ read: LogScrubRead, _ at: Int, _ journal: Journal) -> Bool {
    guard header.directory == journal.identity.directory, header.lane == journal.identity.lane,
      header.use == read.use, header.offset == read.offset + UInt64(at)
    else { return false }
    guard let before else { return true }
    return header.sequence == before.sequence + 1 && header.previousChecksum == before.checksum
  }

  /// Returns the verdict for a read that failed with an I/O error.
  package func failed(_ read: LogScrubRead, errno: Int32, _ journal: Journal) -> LogScrubVerdict {
    guard journal.segments.position(use: read.use) != nil else { return .outdated }
    return .damaged(JournalFault(kind: .read, file: read.file, offset: read.offset, errno: errno))
  }
}

extension Journal {
  /// The number of bytes that a scrub pass reads.
  package var bytesToScrub: UInt64 { segments.live.reduce(0) { $0 + $1.durableEnd } }
}
