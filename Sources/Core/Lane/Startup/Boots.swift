import FSEncoding
import FSJournal
import FSPrimitives

/// The boot history of a data directory, stored in the file `boots`.
///
/// The file is replaced atomically at each boot, before the boot has any other effect, and again when the boot's start
/// block is durable. From then on, a log that ends before that boot must have lost a file.
///
/// Each boot has a number, one above the previous, and a random nonce. The histories of a directory and its copy
/// diverge, so a peer that remembers the last pair it accepted can distinguish them (StaleDiskGuard.swift).
///
///     offset  size  field
///          0     7  magic "FSboots"
///          7     1  format version, the digit 3
///          8     8  data directory id
///         16     8  number of the last boot whose start block is durable; 0 for none
///         24     4  the log file that contains that block
///         28     4  number of boots
///         32     …  for each: boot number u64, nonce u64, last log block found u64 (not in format 2)
///          …     4  CRC-32C of all preceding bytes
package struct Boots: Equatable, Sendable {
  package struct Boot: Equatable, Sendable {
    package var number: UInt64
    package var nonce: UInt64
    /// The sequence of the last block that this boot found in the log; `.max` if unknown.
    package var foundSequence = UInt64.max
    package init(number: UInt64, nonce: UInt64) {
      self.number = number
      self.nonce = nonce
    }
  }

  /// The maximum number of boots. Older ones are dropped; peers remember only the last one that they accepted.
  package static let countMax = 4096
  /// The maximum size of the encoded history.
  package static let bytesMax = 36 + 24 * countMax
  private static let magic = Array("FSboots".utf8)
  private static let version = UInt8(ascii: "3")

  package var directory: UInt64
  package private(set) var list: [Boot]
  /// The last boot whose start block is durable.
  package private(set) var opened: OpenedStart?

  package init(directory: UInt64) {
    self.directory = directory
    list = []
  }

  package var last: Boot? { list.last }

  /// Adds the next boot. The encoded history must be durable before the boot has any other effect.
  package mutating func add(nonce: UInt64) -> Boot {
    let boot = Boot(number: (list.last?.number ?? 0) + 1, nonce: nonce)
    list.append(boot)
    if list.count > Self.countMax { list.removeFirst(list.count - Self.countMax) }
    return boot
  }

  /// Adds the next boot, like `add`, and returns the information needed to open a node.
  package mutating func begin(nonce: UInt64, peers: PeerMemory) -> NumberedStart {
    var start = NumberedStart(add(nonce: nonce), opened: opened)
    (start.earlier, start.peers) = (list.dropLast(), peers)
    return start
  }

  /// Records the sequence of the last block that recovery found in the log.
  package mutating func noteFound(_ sequence: UInt64) { list[list.count - 1].foundSequence = sequence }

  /// Records that the start block of the current boot is durable.
  package mutating func noteOpened(_ start: OpenedStart) {
    precondition(start.boot == last?.number, "only the current boot can be marked as opened")
    opened = start
  }

  package func encoded() -> [UInt8] {
    var writer = ByteWriter(capacity: 36 + 24 * list.count)
    writer.writeBytes(Self.magic)
    writer.write(Self.version)
    writer.write(directory)
    writer.write(opened?.boot ?? 0)
    writer.write(opened?.file ?? 0)
    Self.encode(list, into: &writer)
    writer.write(crc32c(writer.bytes))
    return writer.bytes
  }

  package init(decoding bytes: [UInt8]) throws(DecodeError) {
    guard bytes.count >= 36 else { throw .truncated }
    let body = Array(bytes[..<(bytes.count - 4)])
    let expected = crc32c(body)
    self = try decode(bytes) { (reader) throws(DecodeError) in
      guard try reader.readBytes(7).elementsEqual(Self.magic) else { throw .invalid("not a boot history file") }
      let version: UInt8 = try reader.read()
      guard version == Self.version || version == Self.version - 1 else {
        throw .invalid("unsupported boot history format")
      }
      var boots = Boots(directory: try reader.read())
      let opened = OpenedStart(boot: try reader.read(), file: try reader.read())
      boots.list = try Self.readList(&reader, hasSequences: version == Self.version)
      guard opened.boot <= boots.list.last?.number ?? 0, (opened.boot == 0) == (opened.file == 0) else {
        throw .invalid("the opened boot is not in the boot history")
      }
      if opened.boot > 0 { boots.opened = opened }
      guard try reader.read(UInt32.self) == expected else { throw .invalid("its checksum does not match") }
      return boots
    }
  }

  static func encode(_ list: [Boot], into writer: inout ByteWriter) {
    writer.write(UInt32(list.count))
    for boot in list {
      for number in [boot.number, boot.nonce, boot.foundSequence] { writer.write(number) }
    }
  }

  static func readList(_ reader: inout ByteReader, hasSequences: Bool = true) throws(DecodeError) -> [Boot] {
    let count: UInt32 = try reader.read()
    guard count <= UInt32(countMax) else { throw .invalid("too many entries in boot history") }
    var list: [Boot] = []
    for _ in 0..<count {
      var boot = Boot(number: try reader.read(), nonce: try reader.read())
      if hasSequences { boot.foundSequence = try reader.read() }
      guard boot.number > list.last?.number ?? 0, boot.number < .max else {
        throw .invalid("boot numbers are not increasing")
      }
      list.append(boot)
    }
    return list
  }
}

/// A numbered boot, with the information that earlier boots left for it.
package struct NumberedStart: Sendable {
  package let boot: Boots.Boot
  /// The last boot whose start block is durable.
  package let opened: OpenedStart?
  var earlier: [Boots.Boot] = []
  package var peers = PeerMemory()

  /// Creates a boot of a directory that no peer remembers. Otherwise use `Boots.begin`.
  package init(_ boot: Boots.Boot, opened: OpenedStart? = nil) { (self.boot, self.opened) = (boot, opened) }
}
