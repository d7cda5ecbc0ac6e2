import FSJournal
import FSPrimitives

/// The starts of a data directory: the file `boots`, replaced as a whole at each start before anything happens in its name, and
/// again when its start block is durable. From then on a log that ends before that start has lost a file.
///
/// A start has a number, one above the last, and a random nonce. Two directories that were copied from one another have
/// lists that part, so a peer that remembers the last pair it accepted can tell them (DiskFencing.swift).
///
///     offset  size  field
///          0     7  magic "FSboots"
///          7     1  format version, the digit 3
///          8     8  data directory id
///         16     8  boot number of the last start whose start block is durable; 0 for none
///         24     4  the log's file that it was written to
///         28     4  count of starts
///         32     …  for each: boot number u64, nonce u64, the last block that it found in the log u64 (not in format 2)
///          …     4  CRC-32C of all before
package struct Boots: Equatable, Sendable {
  package struct Boot: Equatable, Sendable {
    package var number: UInt64
    package var nonce: UInt64
    /// The sequence of the last block that it found in the log; the greatest number where that is not known.
    package var foundSequence = UInt64.max
    package init(number: UInt64, nonce: UInt64) {
      self.number = number
      self.nonce = nonce
    }
  }

  /// Older pairs are dropped beyond this; peers remember only the last that they accepted.
  package static let countMax = 4096
  /// Of the encoded list.
  package static let bytesMax = 36 + 24 * countMax
  private static let magic = Array("FSboots".utf8)
  private static let version = UInt8(ascii: "3")

  package var directory: UInt64
  package private(set) var list: [Boot]
  /// The last start whose start block is durable.
  package private(set) var opened: OpenedStart?

  package init(directory: UInt64) {
    self.directory = directory
    list = []
  }

  package var last: Boot? { list.last }

  /// Adds the next start. Make the encoded list durable before doing anything in its name.
  package mutating func add(nonce: UInt64) -> Boot {
    let boot = Boot(number: (list.last?.number ?? 0) + 1, nonce: nonce)
    list.append(boot)
    if list.count > Self.countMax { list.removeFirst(list.count - Self.countMax) }
    return boot
  }

  /// Adds the next start, as `add` does, and says what a node is opened with.
  package mutating func begin(nonce: UInt64, peers: PeerMemory) -> NumberedStart {
    var start = NumberedStart(add(nonce: nonce), opened: opened)
    (start.earlier, start.peers) = (list.dropLast(), peers)
    return start
  }

  /// Recovery has ended: the last start found the log through the block with this sequence.
  package mutating func noteFound(_ sequence: UInt64) { list[list.count - 1].foundSequence = sequence }

  /// The start block of the last start is durable.
  package mutating func noteOpened(_ start: OpenedStart) {
    precondition(start.boot == last?.number, "the start that is under way")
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
      guard try reader.readBytes(7).elementsEqual(Self.magic) else { throw .invalid("this is no list of starts") }
      let version: UInt8 = try reader.read()
      guard version == Self.version || version == Self.version - 1 else {
        throw .invalid("a list of starts of another format")
      }
      var boots = Boots(directory: try reader.read())
      let opened = OpenedStart(boot: try reader.read(), file: try reader.read())
      boots.list = try Self.readList(&reader, hasSequences: version == Self.version)
      guard opened.boot <= boots.list.last?.number ?? 0, (opened.boot == 0) == (opened.file == 0) else {
        throw .invalid("a start that was opened and never counted")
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
    guard count <= UInt32(countMax) else { throw .invalid("a list of starts over its limit") }
    var list: [Boot] = []
    for _ in 0..<count {
      var boot = Boot(number: try reader.read(), nonce: try reader.read())
      if hasSequences { boot.foundSequence = try reader.read() }
      guard boot.number > list.last?.number ?? 0, boot.number < .max else { throw .invalid("starts that do not rise") }
      list.append(boot)
    }
    return list
  }
}

/// A start that has its number, and what those before it have left.
package struct NumberedStart: Sendable {
  package let boot: Boots.Boot
  /// The last one that has its start block.
  package let opened: OpenedStart?
  var earlier: [Boots.Boot] = []
  var peers = PeerMemory()

  /// Of a directory that no peer remembers; otherwise see `Boots.begin`.
  package init(_ boot: Boots.Boot, opened: OpenedStart? = nil) { (self.boot, self.opened) = (boot, opened) }
}
