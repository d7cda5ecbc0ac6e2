import FSEncoding
import FSPrimitives
import FSRaft

// Block summaries, which later blocks repeat so that the contents of a damaged block can be identified.
//
// A block repeats the summaries of all blocks in flight when it was built, and of at least the two preceding blocks:
//   varint  number of blocks, then for each, oldest first:
//   varint  own sequence minus the block's sequence        varint  the block's length in pages of 4096
//   varint  number of groups, then for each:
//     varint shard    u8 flags: 1 entries, 2 hard state, 4 vote, 8 log restart, 16 carried entries,
//                        32 promise
//     entries:    varint first index, varint last index - first index, varint first term, varint last term
//     hard state: varint term;   vote: u32 node, u64 incarnation;   promise: varint index, varint term

/// The summary of one group's records in a block. It includes entries of which the block holds only a fragment.
package struct GroupSummary: Equatable, Sendable {
  package var shard: ShardID
  /// The lowest index appended or carried in the block; zero when it holds no entry of the group.
  package var first = LogIndex.zero
  /// The last index, which is the end of the group's log after the block unless a carried run continues in the next
  /// block.
  package var last = LogIndex.zero
  package var firstTerm = Term.zero
  package var lastTerm = Term.zero
  package var hardState: HardState?
  /// Whether the block records that a snapshot replaced the earlier log.
  package var isInstalled = false
  /// Whether some of the entries were copied forward to free an older segment.
  package var isCarried = false

  mutating func note(index: LogIndex, term: Term) {
    if first == .zero || index <= first {
      first = index
      firstTerm = term
    }
    last = index
    lastTerm = term
  }
}

package struct BlockSummary: Equatable, Sendable {
  package var sequence: UInt64
  package var pages: UInt32
  package var groups: [GroupSummary]
}

/// A block summary whose groups are encoded once, ready to be repeated in later blocks.
struct EncodedSummary: Equatable, Sendable {
  let sequence: UInt64
  let pages: UInt32
  let groupCount: Int
  let groups: [UInt8]

  init(sequence: UInt64, pages: UInt32, groups: [GroupSummary]) {
    self.sequence = sequence
    self.pages = pages
    groupCount = groups.count
    var writer = ByteWriter(capacity: groups.count * 24)
    for group in groups { group.encode(to: &writer) }
    self.groups = writer.bytes
  }

  /// The maximum encoded size in bytes.
  var bytesMax: Int { groups.count + 15 }

  func encode(to writer: inout ByteWriter, by own: UInt64) {
    writer.writeVarint(own - sequence)
    writer.writeVarint(UInt64(pages))
    writer.writeVarint(UInt64(groupCount))
    writer.writeBytes(groups)
  }
}

extension GroupSummary {
  /// The maximum encoded size of a group's summary in bytes.
  static let encodedBytesMax = 10 + 1 + 4 * 10 + 10 + 12 + 20

  func encode(to writer: inout ByteWriter) {
    writer.writeVarint(shard.rawValue)
    let state: UInt8 =
      (hardState == nil ? 0 : 2) | (hardState?.vote == nil ? 0 : 4) | (hardState?.promised == nil ? 0 : 32)
    writer.write((first == .zero ? 0 : 1) | state | (isInstalled ? 8 : 0) | (isCarried ? 16 : 0))
    if first != .zero {
      writer.writeVarint(first.rawValue)
      writer.writeVarint(last.rawValue - first.rawValue)
      writer.writeVarint(firstTerm.rawValue)
      writer.writeVarint(lastTerm.rawValue)
    }
    guard let hardState else { return }
    writer.writeVarint(hardState.term.rawValue)
    if let vote = hardState.vote {
      writer.write(vote.node.rawValue)
      writer.write(vote.incarnation.rawValue)
    }
    guard let promised = hardState.promised else { return }
    writer.writeVarint(promised.index.rawValue)
    writer.writeVarint(promised.term.rawValue)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    shard = ShardID(try reader.readVarint())
    let flags: UInt8 = try reader.read()
    guard flags <= 63, flags & 6 != 4, flags & 34 != 32 else { throw .invalid("invalid flags in a group summary") }
    (isInstalled, isCarried) = (flags & 8 != 0, flags & 16 != 0)
    if flags & 1 != 0 {
      first = LogIndex(try reader.readVarint())
      let (end, overflow) = first.rawValue.addingReportingOverflow(try reader.readVarint())
      guard !overflow else { throw .invalid("last index of a group summary overflows") }
      last = LogIndex(end)
      firstTerm = Term(try reader.readVarint())
      lastTerm = Term(try reader.readVarint())
    }
    guard flags & 2 != 0 else { return }
    hardState = HardState(term: Term(try reader.readVarint()), vote: nil)
    if flags & 4 != 0 {
      hardState?.vote = Member(node: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
    }
    guard flags & 32 != 0 else { return }
    hardState?.promised = LogPosition(
      index: LogIndex(try reader.readVarint()), term: Term(try reader.readVarint()))
  }
}

/// Decodes the summaries in the block with sequence `own`.
func decodeSummaries(_ bytes: UnsafeRawBufferPointer, own: UInt64) throws(DecodeError) -> [BlockSummary] {
  var reader = ByteReader(bytes)
  var result: [BlockSummary] = []
  for _ in 0..<(try reader.readVarint()) {
    let back = try reader.readVarint()
    guard back > 0, back <= own else { throw .invalid("summary does not refer to an earlier block") }
    let pages = try reader.readVarint()
    guard pages <= 64 else { throw .invalid("summarized block is too long") }
    var groups: [GroupSummary] = []
    for _ in 0..<(try reader.readVarint()) { groups.append(try GroupSummary(from: &reader)) }
    result.append(BlockSummary(sequence: own - back, pages: UInt32(pages), groups: groups))
  }
  guard reader.isAtEnd else { throw .invalid("trailing bytes after the summaries") }
  return result
}
