import FSEncoding
import FSPrimitives
import FSRaft

/// A block with a verified checksum. It borrows its bytes and is valid only while they are unchanged.
struct BlockView {
  let header: BlockHeader
  /// The whole block.
  let bytes: UnsafeRawBufferPointer

  enum Failure: Equatable {
    /// The magic number is missing or the header is invalid.
    case noBlock
    /// The checksum does not match, or the block was not decrypted.
    case checksum
    /// The block is intact but has an unsupported format version.
    case version(UInt16)
  }

  /// Returns the block length stated in the first page, or nil if the page does not start a block.
  static func claimedLength(_ page: UnsafeRawBufferPointer) -> Int? { BlockPrefix(page)?.length }

  /// Verifies the block at the start of `bytes`.
  static func verify(_ bytes: UnsafeRawBufferPointer) -> Result<BlockView, Failure> {
    guard let prefix = BlockPrefix(bytes), prefix.length <= bytes.count else { return .failure(.noBlock) }
    let block = UnsafeRawBufferPointer(rebasing: bytes[..<prefix.length])
    guard crc32c(UnsafeRawBufferPointer(rebasing: block[8...])) == prefix.checksum else { return .failure(.checksum) }
    guard (JournalFormat.oldestVersion...JournalFormat.version).contains(prefix.version) else {
      return .failure(.version(prefix.version))
    }
    guard block[(block.count - JournalFormat.tailBytes)...].allSatisfy({ $0 == 0 }) else { return .failure(.checksum) }
    guard let header = BlockHeader(block) else { return .failure(.noBlock) }
    return .success(BlockView(header: header, bytes: block))
  }

  var payload: UnsafeRawBufferPointer {
    let start = JournalFormat.headerBytes + Int(header.summariesBytes)
    return UnsafeRawBufferPointer(rebasing: bytes[start..<start + Int(header.payloadBytes)])
  }

  func summaries() throws(DecodeError) -> [BlockSummary] {
    let start = JournalFormat.headerBytes
    let region = UnsafeRawBufferPointer(rebasing: bytes[start..<start + Int(header.summariesBytes)])
    return try decodeSummaries(region, own: header.sequence)
  }

  /// The payload of a start block; nil for other kinds.
  var start: StartPayload? {
    guard header.kind == .start, payload.count == JournalFormat.startPayloadBytes else { return nil }
    return StartPayload(
      sequence: read64(payload, 0), checksum: read32(payload, 8), use: read64(payload, 16))
  }
}

extension BlockView.Failure: Error {}

/// Passes each block in `bytes` to `open`, which decrypts it in place. An encrypting driver calls this before
/// `Journal.completeRead`. A block that cannot be decrypted is left unchanged and is detected there.
package func openBlocks(in bytes: UnsafeMutableRawBufferPointer, by open: (UnsafeMutableRawBufferPointer) -> Void) {
  var rest = bytes
  while let length = BlockView.claimedLength(UnsafeRawBufferPointer(rest)), length <= rest.count {
    open(UnsafeMutableRawBufferPointer(rebasing: rest[..<length]))
    rest = UnsafeMutableRawBufferPointer(rebasing: rest[length...])
  }
}

/// The payload of a start block, which identifies the last block that recovery accepted.
package struct StartPayload: Equatable, Sendable {
  package var sequence: UInt64
  package var checksum: UInt32
  package var use: UInt64

  var encoded: [UInt8] {
    var writer = ByteWriter(capacity: JournalFormat.startPayloadBytes)
    writer.write(sequence)
    writer.write(checksum)
    writer.write(UInt32(0))
    writer.write(use)
    return writer.bytes
  }
}

/// Iterates over the records in a block's payload without allocating.
struct RecordCursor {
  let payload: UnsafeRawBufferPointer
  private(set) var offset = 0
  /// Whether iteration stopped at an invalid record.
  private(set) var isMalformed = false

  init(_ payload: UnsafeRawBufferPointer) { self.payload = payload }

  mutating func next() -> (header: RecordHeader, payload: UnsafeRawBufferPointer)? {
    guard offset < payload.count, !isMalformed else { return nil }
    guard let header = RecordHeader(payload, at: offset) else {
      isMalformed = true
      return nil
    }
    let start = offset + JournalFormat.recordHeaderBytes
    offset = start + Int(header.bytes)
    return (header, UnsafeRawBufferPointer(rebasing: payload[start..<offset]))
  }
}

/// Decodes a hard state record. Returns nil if it is malformed.
func decodeHardState(_ header: RecordHeader, _ payload: UnsafeRawBufferPointer) -> HardState? {
  guard header.isFirst, header.isLast, header.bytes == header.total else { return nil }
  let (vote, promise) = (JournalFormat.votePayloadBytes, JournalFormat.promisePayloadBytes)
  guard [0, vote, promise, vote + promise].contains(payload.count) else { return nil }
  var hardState = HardState(term: header.term)
  var offset = 0
  if payload.count % promise != 0 {
    hardState.vote = Member(node: NodeID(read32(payload, 0)), incarnation: Incarnation(read64(payload, 4)))
    offset = vote
  }
  if payload.count >= promise {
    hardState.promised = LogPosition(
      index: LogIndex(read64(payload, offset)), term: Term(read64(payload, offset + 8)))
  }
  return hardState
}

/// Returns the payload of a hard state record: the vote, if any, followed by the promise, if any.
func encodeHardState(_ hardState: HardState) -> [UInt8] {
  guard hardState.vote != nil || hardState.promised != nil else { return [] }
  var writer = ByteWriter(capacity: JournalFormat.votePayloadBytes + JournalFormat.promisePayloadBytes)
  if let vote = hardState.vote {
    writer.write(vote.node.rawValue)
    writer.write(vote.incarnation.rawValue)
  }
  if let promised = hardState.promised {
    writer.write(promised.index.rawValue)
    writer.write(promised.term.rawValue)
  }
  return writer.bytes
}

extension HardState {
  /// Returns whether this hard state makes a copy of `other` unnecessary. Terms never decrease, and a vote never
  /// changes within a term. Two different promises in one term do not cover each other, because either may have been
  /// fulfilled since; startup determines which.
  func covers(_ other: HardState) -> Bool {
    guard term == other.term else { return term > other.term }
    return (vote == other.vote || other.vote == nil) && (promised == other.promised || other.promised == nil)
  }
}
