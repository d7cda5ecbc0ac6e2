/// A double-buffered reader of one file: the next chunk is read while the current one is in use.
///
///      lead             chunk 0                   chunk 1
///     [      tail ] [ ·················· ] [ ·················· ]
///
/// The chunks alternate, so the data after chunk 0 is contiguous with it. When chunk 0 follows chunk 1, the rest of
/// chunk 1 moves to the end of the lead, so a block that spans both is contiguous too. Returned pointers are valid
/// until the next call.
final class SegmentWindow {
  static let chunkBytes = 4 << 20
  private static let leadBytes = JournalFormat.blockBytesMax
  /// The buffer's alignment. The source may use huge pages, which are much faster to map for disk I/O.
  private static let hugePageBytes = 2 << 20

  private let source: any JournalSource
  private let chunkBytes: Int
  private let buffer: UnsafeMutableRawBufferPointer
  private var file: JournalFile?
  /// The buffered part of `file`: `count` bytes from offset `start`, stored at `position` and ending in `chunk`.
  private var start: UInt64 = 0
  private var count = 0
  private var position = 0
  private var chunk = 0
  /// The number of following bytes that are being read into the other chunk.
  private var pendingBytes = 0

  init(_ source: any JournalSource, chunkBytes: Int = chunkBytes) {
    precondition(chunkBytes >= JournalFormat.blockBytesMax, "a block must span at most two chunks")
    self.source = source
    self.chunkBytes = chunkBytes
    buffer = .allocate(byteCount: Self.leadBytes + 2 * chunkBytes, alignment: Self.hugePageBytes)
  }

  deinit {
    forget()
    buffer.deallocate()
  }

  /// Returns `count` bytes at `offset`, or nil if the file is too short. If a read is needed, it fetches `ahead` more
  /// bytes.
  func bytes(
    of file: JournalFile, at offset: UInt64, count wanted: Int, ahead: Int
  ) throws(JournalError) -> UnsafeRawBufferPointer? {
    let size = file.bytes / 4096 * 4096
    guard offset + UInt64(wanted) <= size else { return nil }
    if self.file != file || offset < start || offset > end || offset + UInt64(wanted) > end + UInt64(pendingBytes) {
      let amount = min(UInt64(min(chunkBytes, wanted + ahead)), size - offset)
      try readFresh(file, at: offset, count: Int(amount))
    } else if offset + UInt64(wanted) > end {
      try finishPendingRead(keepingFrom: offset)
    }
    if ahead > 0, pendingBytes == 0 { readAhead(file, size: size, from: offset) }
    let at = position + Int(offset - start)
    return UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(buffer)[at..<at + wanted])
  }

  private var end: UInt64 { start + UInt64(count) }

  private func place(of chunk: Int) -> Int { Self.leadBytes + chunk * chunkBytes }

  private func target(_ chunk: Int, _ count: Int) -> UnsafeMutableRawBufferPointer {
    UnsafeMutableRawBufferPointer(rebasing: buffer[place(of: chunk)..<place(of: chunk) + count])
  }

  /// Discards the buffered data. A pending read must complete before its memory is reused.
  private func forget() {
    file = nil
    guard pendingBytes > 0 else { return }
    pendingBytes = 0
    do throws(JournalReadError) { try source.finishReading() } catch {
      // The bytes are not needed, so the error is irrelevant.
    }
  }

  private func readFresh(_ file: JournalFile, at offset: UInt64, count: Int) throws(JournalError) {
    forget()
    do throws(JournalReadError) {
      if source.beginReading(file: file.file, offset: offset, into: target(0, count)) {
        try source.finishReading()
      } else {
        try source.read(file: file.file, offset: offset, into: target(0, count))
      }
    } catch { throw .unreadable(file: file.file, offset: offset, errno: error.errno) }
    self.file = file
    (start, self.count, position, chunk) = (offset, count, place(of: 0), 0)
  }

  /// Starts reading the next chunk once nothing before `offset` is needed and the other chunk is free.
  private func readAhead(_ file: JournalFile, size: UInt64, from offset: UInt64) {
    let inChunk = position + count - place(of: chunk)
    guard inChunk == chunkBytes, chunk == 0 || offset >= end - UInt64(inChunk) else { return }
    let amount = Int(min(UInt64(chunkBytes), size - end))
    guard amount > 0, source.beginReading(file: file.file, offset: end, into: target(1 - chunk, amount)) else { return }
    drop(before: chunk == 0 ? start : end - UInt64(inChunk))
    pendingBytes = amount
  }

  private func drop(before offset: UInt64) {
    position += Int(offset - start)
    count -= Int(offset - start)
    start = offset
  }

  private func finishPendingRead(keepingFrom offset: UInt64) throws(JournalError) {
    let amount = pendingBytes
    pendingBytes = 0
    do throws(JournalReadError) { try source.finishReading() } catch {
      let file = self.file?.file ?? 0
      self.file = nil
      throw .unreadable(file: file, offset: end, errno: error.errno)
    }
    drop(before: offset)
    if chunk == 1 {
      let lead = place(of: 0) - count
      buffer.baseAddress.map { ($0 + lead).copyMemory(from: $0 + position, byteCount: count) }
      position = lead
    }
    count += amount
    chunk = 1 - chunk
  }

  /// Returns the verified block at `offset`.
  func block(
    of file: JournalFile, at offset: UInt64, ahead: Int = chunkBytes
  ) throws(JournalError) -> Result<BlockView, BlockView.Failure> {
    guard let page = try bytes(of: file, at: offset, count: JournalFormat.pageBytes, ahead: ahead),
      let length = BlockView.claimedLength(page),
      let block = try bytes(of: file, at: offset, count: length, ahead: ahead)
    else { return .failure(.noBlock) }
    guard let plain = source.opened(block) else { return .failure(.checksum) }
    return BlockView.verify(plain)
  }
}
