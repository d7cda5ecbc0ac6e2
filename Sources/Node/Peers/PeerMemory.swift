import FSPrimitives
import FSRaft

/// How far a data directory had come when it said something.
package struct DirectoryMark: Equatable, Sendable {
  /// Number and nonce of the start (`Boots`).
  package var boot: UInt64
  package var nonce: UInt64
  /// The block of its log through which that start has relied on it: for votes and acknowledgements.
  package var sequence: UInt64

  /// Whether a directory with these starts is the one that had come so far, and has lost nothing of it since.
  func isContinued(by starts: [Boots.Boot]) -> Bool {
    guard let first = starts.first else { return false }
    let isForgotten = starts.count == Boots.countMax && boot < first.number
    guard isForgotten || starts.contains(where: { $0.number == boot && $0.nonce == nonce }) else { return false }
    return starts.allSatisfy { $0.number <= boot || $0.foundSequence >= sequence }
  }
}

/// What a node remembers of the data directories of others: the file `peers`. It has two slots, written in turn, so that a torn
/// write leaves the one before.
///
///     offset  size  field of a slot
///          0     8  magic "FSpeers" and the format version, the digit 1
///          8     8  generation; an even one stands in the first slot
///         16     4  the node that refused this directory; 0 for none
///         20     4  count of marks
///         24     …  for each: node u32, incarnation u64, boot u64, nonce u64, sequence u64
///          …     4  CRC-32C of all before
package struct PeerMemory: Equatable, Sendable {
  struct Record: Equatable, Sendable {
    let member: Member
    var mark: DirectoryMark
  }

  /// An order to write durably to the file.
  package struct Write: Equatable, Sendable {
    package let offset: UInt64
    package let bytes: [UInt8]
  }

  package static let fileBytes = 2 * slotBytes
  /// Beyond, the directory is forgotten whose last start was seen longest ago.
  static let countMax = 448
  private static let slotBytes = 16 << 10
  private static let magic = Array("FSpeers1".utf8)

  /// Of the newest slot that is durable.
  var generation: UInt64 = 0
  /// That node knows a later state of this very directory.
  package internal(set) var refusedBy: NodeID?
  /// By the time of their last starts.
  var records: [Record] = []

  package init() {}

  /// The newer slot that is sound; nothing is remembered without one.
  package init(file: [UInt8]) {
    for start in [0, Self.slotBytes] where start < file.count {
      let slot = try? file.withBytes { raw throws(DecodeError) in
        try PeerMemory(slot: UnsafeRawBufferPointer(rebasing: raw[start...]))
      }
      if let slot, slot.generation > generation { self = slot }
    }
  }

  package func mark(of member: Member) -> DirectoryMark? { records.last { $0.member == member }?.mark }

  mutating func noteStart(_ mark: DirectoryMark, of member: Member) {
    records.removeAll { $0.member == member }
    if records.count == Self.countMax { records.removeFirst() }
    records.append(Record(member: member, mark: mark))
  }

  /// Makes the next generation of what is remembered now.
  var nextWrite: Write {
    var writer = ByteWriter(capacity: 28 + 36 * records.count)
    writer.writeBytes(Self.magic)
    writer.write(generation + 1)
    writer.write(refusedBy?.rawValue ?? 0)
    writer.write(UInt32(records.count))
    for record in records {
      writer.write(record.member.node.rawValue)
      writer.write(record.member.incarnation.rawValue)
      for number in [record.mark.boot, record.mark.nonce, record.mark.sequence] { writer.write(number) }
    }
    writer.write(crc32c(writer.bytes))
    return Write(offset: (generation + 1) % 2 * UInt64(Self.slotBytes), bytes: writer.bytes)
  }

  private init(slot: UnsafeRawBufferPointer) throws(DecodeError) {
    var reader = ByteReader(slot)
    guard try reader.readBytes(8).elementsEqual(Self.magic) else { throw .invalid("this is no list of peers") }
    generation = try reader.read()
    let (refuser, count): (UInt32, UInt32) = (try reader.read(), try reader.read())
    guard count <= Self.countMax, generation < 1 << 62 else { throw .invalid("a list of peers over its limits") }
    refusedBy = refuser == 0 ? nil : NodeID(refuser)
    for _ in 0..<count {
      let member = Member(node: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
      let mark = DirectoryMark(boot: try reader.read(), nonce: try reader.read(), sequence: try reader.read())
      records.append(Record(member: member, mark: mark))
    }
    let expected = crc32c(Array(slot[..<reader.offset]))
    guard try reader.read(UInt32.self) == expected else { throw .invalid("its checksum does not match") }
  }
}
