import FSEncoding
import FSPrimitives
import FSRaft
import FSTables

/// The state that a data directory had reached when it sent a payload.
package struct DirectoryMark: Equatable, Sendable {
  /// The number and nonce of the start (`Boots`).
  package var boot: UInt64
  package var nonce: UInt64
  /// The last log block on which that start's votes and acknowledgements rely.
  package var sequence: UInt64

  /// Returns whether a directory with these starts is the one that reached this mark and has lost nothing since.
  func isContinued(by starts: [Boots.Boot]) -> Bool {
    guard let first = starts.first else { return false }
    let isForgotten = starts.count == Boots.countMax && boot < first.number
    guard isForgotten || starts.contains(where: { $0.number == boot && $0.nonce == nonce }) else { return false }
    return starts.allSatisfy { $0.number <= boot || $0.foundSequence >= sequence }
  }
}

/// The marks that a node remembers for its peers' data directories, stored in the file `peers`. The file has two slots
/// that are written alternately, so a torn write leaves the previous one intact.
///
///     offset  size  field of a slot
///          0     8  magic "FSpeers" and the format version, the digit 2
///          8     8  generation; even generations are stored in the first slot
///         16     4  the node that rejected this directory; 0 for none
///         20     4  number of marks
///         24     4  `DirectoryVersions`: finalized u16, promised u16
///         28     …  for each: node u32, incarnation u64, boot u64, nonce u64, sequence u64
///          …     4  CRC-32C of all preceding bytes
///
/// A `quarantine` other than the standard one is the sequence, in nanoseconds, of a last mark whose other fields are zero. Release 1.1
/// can thus still read the versions, and decline to start.
package struct PeerMemory: Equatable, Sendable {
  struct Record: Equatable, Sendable {
    let member: Member
    var mark: DirectoryMark
  }

  /// A durable write to the file.
  package struct Write: Equatable, Sendable {
    package let offset: UInt64
    package let bytes: [UInt8]
  }

  package static let fileBytes = 2 * slotBytes
  /// Beyond this count, the directory whose last start was seen longest ago is forgotten.
  static let countMax = 448
  private static let slotBytes = 16 << 10
  private static let nobody = Member(node: NodeID(0), incarnation: Incarnation(0))
  private static let magic = Array("FSpeers2".utf8)

  /// The generation of the newest durable slot.
  package var generation: UInt64 = 0
  /// The node that has seen a later state of this data directory, if any.
  package internal(set) var rejectedBy: NodeID?
  package internal(set) var versions = DirectoryVersions()
  /// How long the lane's replicas withhold their votes after a restart (`QuarantineKeeper`).
  package internal(set) var quarantine = RaftSettings.standardElectionTimeout
  /// Ordered by when each directory's last start was seen.
  var records: [Record] = []

  package init() {}

  /// Decodes the newest valid slot. The memory is empty if neither slot is valid.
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

  /// The write that stores the current memory as the next generation.
  var nextWrite: Write {
    var records = records
    if quarantine != RaftSettings.standardElectionTimeout {
      records.append(Record(member: Self.nobody, mark: DirectoryMark(boot: 0, nonce: 0, sequence: quarantine.rawValue)))
      records.removeFirst(max(0, records.count - Self.countMax))
    }
    var writer = ByteWriter(capacity: 32 + 36 * records.count)
    writer.writeBytes(Self.magic)
    writer.write(generation + 1)
    writer.write(rejectedBy?.rawValue ?? 0)
    writer.write(UInt32(records.count))
    versions.encode(into: &writer)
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
    guard try reader.readBytes(8).elementsEqual(Self.magic) else { throw .invalid("not a peers file") }
    generation = try reader.read()
    let (rejecter, count): (UInt32, UInt32) = (try reader.read(), try reader.read())
    guard count <= Self.countMax, generation < 1 << 62 else { throw .invalid("the peers file exceeds its limits") }
    rejectedBy = rejecter == 0 ? nil : NodeID(rejecter)
    versions = try DirectoryVersions(from: &reader)
    for _ in 0..<count {
      let member = Member(node: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
      let mark = DirectoryMark(boot: try reader.read(), nonce: try reader.read(), sequence: try reader.read())
      records.append(Record(member: member, mark: mark))
    }
    if records.last?.member == Self.nobody {
      quarantine = Nanoseconds(records.removeLast().mark.sequence)
      guard quarantine > RaftSettings.standardElectionTimeout, quarantine <= .seconds(60) else {
        throw .invalid("the quarantine is out of range")
      }
    }
    let expected = crc32c(Array(slot[..<reader.offset]))
    guard try reader.read(UInt32.self) == expected else { throw .invalid("its checksum does not match") }
  }
}
