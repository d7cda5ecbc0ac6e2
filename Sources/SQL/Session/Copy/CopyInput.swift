import FSEncoding
import FSSQLTypes
import FSVectors

/// The data of COPY FROM that has arrived and has not been consumed, in one piece of memory. The client's messages need not end
/// with rows.
///
/// The client is read only when no complete row is left. A load that cannot keep up therefore stops reading its connection.
final class CopyInput {
  private unowned let client: any SessionClient
  private let reservation: MemoryReservation
  private var memory = UnsafeMutableRawBufferPointer.allocate(byteCount: CopyInput.capacityMin, alignment: 16)
  /// Mirrors the end of the data, once a field has needed it.
  private var scratch: UnsafeMutableRawBufferPointer?
  /// Set if the client's data is not UTF-8. A message can end within a character, whose start then waits in `undecoded`.
  private let transcoder: Transcoder?
  private var undecoded: [UInt8] = []
  private var start = 0
  private var end = 0
  /// The rest of the client's last message.
  private var pending = UnsafeRawBufferPointer(start: nil, count: 0)
  /// Whether the client has sent all its data, and `bytes` ends with it.
  private(set) var isAtEnd = false
  private(set) var receivedBytes = 0

  private static var capacityMin: Int { 4 << 10 }
  /// The most that one `receive` adds.
  private static var pieceBytes: Int { 128 << 10 }
  private static var scratchBytesMax: Int { 4 * pieceBytes }

  init(_ client: any SessionClient, transcoder: Transcoder? = nil, memory account: MemoryAccount) {
    self.transcoder = transcoder
    self.client = client
    reservation = MemoryReservation(account)
  }

  deinit {
    memory.deallocate()
    scratch?.deallocate()
  }

  /// These bytes stay in their place until the next `receive`, also after they have been consumed.
  var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(memory).part(start, end - start) }

  func consume(_ count: Int) {
    precondition(count <= end - start, "only bytes that have arrived are consumed")
    start += count
  }

  /// Whether the row at the start of `bytes` is too long to be held twice, so that its decoded fields overwrite it. This is true of
  /// at most one row for each `receive`, because all others lie within the last piece.
  var decodesInPlace: Bool { end - start > Self.scratchBytesMax }

  /// Returns memory for the decoded form of the field at an offset of `bytes`, which is never longer than the field. It is valid
  /// until the next `receive`. Throws 53200.
  func scratch(at offset: Int) throws -> UnsafeMutableRawBufferPointer {
    guard !decodesInPlace else { return UnsafeMutableRawBufferPointer(rebasing: memory[(start + offset)...]) }
    let size = min(memory.count, Self.scratchBytesMax)
    if scratch == nil { try reservation.resize(to: memory.count + size) }
    let whole = scratch ?? UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 16)
    scratch = whole
    return UnsafeMutableRawBufferPointer(rebasing: whole.suffix(end - start - offset))
  }

  /// Waits for more data or for its end, and also takes what else has already arrived.
  ///
  /// Throws 54000 if the unconsumed bytes are too many for one row, 53200, and the errors of the client.
  func receive() throws {
    precondition(!isAtEnd, "nothing is received after the end of the data")
    guard end - start <= SQLLimits.messageBytesMax else {
      throw SQLError(.programLimitExceeded, "a row of COPY data is longer than \(SQLLimits.messageBytesMax) bytes")
    }
    try compact()
    let limit = end + Self.pieceBytes
    repeat {
      if pending.isEmpty {
        guard let message = try client.receiveCopyData() else {
          isAtEnd = true
          _ = try transcoder?.convert(undecoded, .decoding)
          return
        }
        pending = message
      }
      var count = min(pending.count, limit - end)
      if let transcoder {
        // A byte becomes up to three, and the last character may exceed the limit.
        count = min(count, (limit - end + 2) / 3)
        undecoded += pending.part(0, count)
        try transcoder.convertStart(of: &undecoded, .decoding).withUnsafeBytes { try append($0) }
      } else {
        try append(pending.part(0, count))
      }
      pending = pending.rest(count)
    } while end < limit && client.hasCopyData
  }

  /// Reads and ignores the client's remaining data.
  func discardRest() throws {
    pending = UnsafeRawBufferPointer(start: nil, count: 0)
    while !isAtEnd { isAtEnd = try client.receiveCopyData() == nil }
  }

  /// Moves the unconsumed bytes to the front, and frees the memory that a long row has needed.
  private func compact() throws {
    guard start > 0 else { return }
    let count = end - start
    if memory.count > 8 * Self.pieceBytes, count <= Self.pieceBytes { return try resize(to: 2 * Self.pieceBytes) }
    memory.copyMemory(from: bytes)
    start = 0
    end = count
  }

  private func append(_ data: UnsafeRawBufferPointer) throws {
    // Growing by a quarter keeps a row of the largest size within the node's memory.
    if end + data.count > memory.count { try resize(to: (end + data.count) * 5 / 4) }
    guard let source = data.baseAddress, let target = memory.baseAddress else { return }
    ByteSpan.copy(from: source, to: target + end, count: data.count)
    end += data.count
    receivedBytes += data.count
  }

  private func resize(to capacity: Int) throws {
    scratch?.deallocate()
    scratch = nil
    try reservation.resize(to: capacity)
    let resized = UnsafeMutableRawBufferPointer.allocate(byteCount: capacity, alignment: 16)
    resized.copyMemory(from: bytes)
    memory.deallocate()
    memory = resized
    end -= start
    start = 0
  }
}
