import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables
import FSTransport

@testable import FSLane
@testable import FSNode
@testable import FSServer

extension FuzzTarget {
  /// Small binary records. The first byte selects the record type. A trailing checksum, if any, is recomputed.
  static let record = FuzzTarget(
    "record", memory: MemoryBound(base: 64 << 10, perInputByte: 128), seeds: { recordSeeds() }
  ) { input in
    var input = input
    let kind = input.byte()
    let bytes = input.rest()
    if kind == 8 { return peers(sealed(bytes)) }
    switch kind % 8 {
    case 0:
      checkRoundTrip(bytes, addsGoal: true) { (bytes) throws(DecodeError) in
        try ReplicaRecord(decoding: bytes).encoded()
      }
    case 1: checkRoundTrip(sealed(bytes)) { (bytes) throws(DecodeError) in try startedAgain(bytes) }
    case 2:
      checkRoundTrip(bytes, addsGoal: true) { (bytes) throws(DecodeError) in
        try Configuration(decoding: bytes).encoded()
      }
    case 3: checkRoundTrip(bytes) { (bytes) throws(DecodeError) in try rebuilt(bytes) }
    case 4: reply(bytes)
    case 5, 6: description(bytes)
    default: checkRoundTrip(bytes) { (bytes) throws(DecodeError) in try hello(bytes) }
    }
  }

  /// Checks that the bytes are either rejected or re-encoded identically. A configuration in the older format gains a
  /// byte for its goal, and is stable after that.
  private static func checkRoundTrip(
    _ bytes: [UInt8], addsGoal: Bool = false, _ again: ([UInt8]) throws(DecodeError) -> [UInt8]
  ) {
    do throws(DecodeError) {
      let written = try again(bytes)
      if addsGoal, written.count == bytes.count + 1 {
        return require(try again(written) == written, "a record has a unique encoding: \(written)")
      }
      require(written == bytes, "a record has a unique encoding: \(bytes) is not \(written)")
    } catch { require(!error.message.isEmpty, "an error has a message") }
  }

  /// Returns the bytes followed by their CRC-32C.
  private static func sealed(_ bytes: [UInt8]) -> [UInt8] {
    var writer = ByteWriter()
    writer.writeBytes(bytes)
    writer.write(crc32c(bytes))
    return writer.bytes
  }

  /// Decodes a directory's boot records, and checks that another boot can be added.
  private static func startedAgain(_ bytes: [UInt8]) throws(DecodeError) -> [UInt8] {
    let boots = try Boots(decoding: bytes)
    var next = boots
    require(next.add(nonce: 1).number > boots.last?.number ?? 0, "the boot number increases")
    require((try? Boots(decoding: boots.encoded())) == boots, "boot records survive a round trip")
    // The previous format can be read but not written.
    return bytes[7] == UInt8(ascii: "2") ? bytes : boots.encoded()
  }

  /// Decodes and re-encodes an entry's payload. A builder accepts only a limited number of bytes.
  private static func rebuilt(_ payload: [UInt8]) throws(DecodeError) -> [UInt8] {
    var cursor = try EntryCursor(payload)
    var builder = EntryBuilder()
    while !cursor.isAtEnd {
      builder.append(Array(payload[try cursor.current()]))
      try cursor.advance()
    }
    var built = builder.finish()
    EntryBuilder.stamp(&built, try EntryCursor(payload).version, rejectsClientWrites: cursor.rejectsClientWrites)
    return built + payload.dropFirst(built.count)
  }

  private static func hello(_ bytes: [UInt8]) throws(DecodeError) -> [UInt8] {
    let hello = try bytes.withBytes { raw throws(DecodeError) in try Hello(decoding: raw) }
    let written = Array(hello.encoded(to: hello.to).dropFirst())
    return written + bytes.dropFirst(written.count)  // later versions may append
  }

  private static func reply(_ bytes: [UInt8]) {
    do throws(DecodeError) {
      let reply = try decode(bytes) { reader throws(DecodeError) in try CommandResult(from: &reader) }
      let again = try decode(reply.encoded()) { reader throws(DecodeError) in try CommandResult(from: &reader) }
      require(again == reply, "a reply survives a round trip")
      _ = reply.rejection(table: "t")
    } catch {}
  }

  private static func description(_ bytes: [UInt8]) {
    do throws(DecodeError) {
      let description = try decode(bytes) { reader throws(DecodeError) in try TableDescription(from: &reader) }
      let again = try decode(description.encoded()) { reader throws(DecodeError) in
        try TableDescription(from: &reader)
      }
      require(again == description, "a description survives a round trip")
      _ = Table(description)
    } catch {}
  }

  /// Decodes the first slot of the `peers` file. A corrupt slot yields an empty `PeerMemory`.
  private static func peers(_ bytes: [UInt8]) {
    var memory = PeerMemory(file: bytes)
    require(memory.records.count <= PeerMemory.countMax, "the list of peers is bounded")
    let again = PeerMemory(file: memory.nextWrite.bytes)
    memory.generation += 1
    require(again == memory || memory.generation == 1 << 62, "the list of peers survives a round trip")
  }

  private static func recordSeeds() -> [[UInt8]] {
    var peers = PeerMemory()
    peers.noteStart(DirectoryMark(boot: 2, nonce: 3, sequence: 4), of: SoloNode.member(2))
    let initialVoters = Configuration(voters: (1...3).map { SoloNode.member($0) })
    let record = ReplicaRecord(
      appliedIndex: LogIndex(5), appliedOrdinal: 1, appliedTerm: Term(2), totals: ShardTotals(),
      configurationIndex: LogIndex(1), configuration: initialVoters,
      hardState: HardState(term: Term(3), vote: SoloNode.member(2)))
    var boots = Boots(directory: 1000)
    for nonce: UInt64 in 1...3 { _ = boots.add(nonce: nonce) }
    var builder = EntryBuilder()
    builder.append([1, 2, 3])
    builder.append([])
    var hello = Hello(
      cluster: Array(1...16), node: NodeID(1), to: NodeID(2), incarnation: Incarnation(3), boot: 4, nonce: 5)
    (hello.address, hello.receiverAddress) = ("a:1", "b:2")
    return [
      [0] + record.encoded(), [1] + boots.encoded().dropLast(4), [2] + initialVoters.encoded(),
      [3] + builder.finish(Timestamp(7)),
      [7] + hello.encoded(to: NodeID(2)).dropFirst(), [8] + peers.nextWrite.bytes.dropLast(4),
    ] + (replies + surveyReplies).map { [4] + $0.encoded() } + SystemTables.all.map { [6] + $0.description.encoded() }
  }

  private static let replies: [CommandResult] = [
    .row(.conditionFailed(current: Timestamp(3))), .batch([.created(Timestamp(3)), .checked(nil)]),
    .batchFailed(operation: 2, .rowTooLarge(7)), .tableCreated(SystemTables.revoked.description),
    .tableDropped(TableID(100)), .tableRemoved(TableID(100)), .tableDropping, .closed, .held, .malformed, .nodeSet,
    .tooManyNodes, .released, .pinned(SnapshotPin(version: Timestamp(7), owner: "ada", since: 1, until: 2)),
  ]

  private static var surveyReplies: [CommandResult] {
    let id = TransactionID(begin: Timestamp(7), coordinator: NodeID(2), user: "ada")
    let rows = KeyRange(lower: StateKey.rowPrefix(TableID(100)), upper: StateKey.rowsEnd(of: TableID(100)))
    var size = RangeSize()
    size.rows = 300
    size.bytes = 20_000
    size.leaves = 2
    var sample = RowSample()
    sample.keys = [StateKey.rowPrefix(TableID(100)) + [1], StateKey.rowPrefix(TableID(100)) + [2]]
    sample.leaves = 2
    let surveys: [RangeSurvey] = [.size(size), .sample(sample)]
    return surveys.map { .transaction(id, .surveyed($0, covered: rows)) }
  }
}
