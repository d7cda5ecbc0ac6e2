import FSEncoding
import FSPrimitives
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct EntryPayloadTests {
  private func payload(_ commands: [[UInt8]]) -> [UInt8] {
    var builder = EntryBuilder()
    for command in commands { builder.append(command) }
    return builder.finish(Timestamp(0x55))
  }

  private func commands(_ cursor: EntryCursor) throws -> [[UInt8]] {
    var cursor = cursor
    var found: [[UInt8]] = []
    while !cursor.isAtEnd {
      found.append(Array(cursor.payload[try cursor.current()]))
      try cursor.advance()
    }
    return found
  }

  @Test func anEntryPayloadHasItsGoldenBytes() {
    let timestamp: [UInt8] = [0x55, 0, 0, 0, 0, 0, 0, 0]
    #expect(payload([[7, 8], []]) == [2, 2, 0, 0, 0] + timestamp + [2, 0, 0, 0, 7, 8, 0, 0, 0, 0])
  }

  @Test func commandsAreDecodedInOrder() throws {
    let all: [[UInt8]] = [[1], [], [2, 3, 4]]
    #expect(try commands(EntryCursor(payload(all))) == all)
    #expect(try commands(EntryCursor(payload(all), skipping: 2)) == [[2, 3, 4]])
    #expect(try EntryCursor(payload(all), skipping: 3).isAtEnd)
  }

  @Test func commandsHaveConsecutiveTimestamps() throws {
    var cursor = try EntryCursor(payload([[1], [2], [3]]), skipping: 1)
    #expect(cursor.version == Timestamp(0x56))
    try cursor.advance()
    #expect(cursor.version == Timestamp(0x57))
  }

  @Test func aPayloadHasLittleSpareCapacity() throws {
    var builder = EntryBuilder()
    for count in [1, 2, 3, 40, 700, 3, 1, 4000, 2] {
      let all = (0..<count).map { [UInt8](repeating: UInt8(truncatingIfNeeded: $0), count: 90 + $0 % 70) }
      for command in all { builder.append(command) }
      let payload = builder.finish(Timestamp(1))
      #expect(payload.capacity - payload.count <= payload.count / 8 + 32, "\(count) commands")
      #expect(try commands(EntryCursor(payload)) == all)
    }
  }

  @Test func aBuilderIsEmptyAfterFinishing() {
    var builder = EntryBuilder()
    builder.append([1])
    _ = builder.finish()
    #expect(builder.isEmpty)
    builder.append([2])
    #expect(builder.finish(Timestamp(0x55)) == payload([[2]]))
  }

  @Test func anEntryIsFullByCountAndByBytes() {
    var many = EntryBuilder()
    for _ in 0..<EntryBuilder.commandsMax { many.append([]) }
    #expect(!many.canAppend([]))

    var large = EntryBuilder()
    large.append([UInt8](repeating: 0, count: EntryBuilder.bytesMax - 100))
    #expect(large.canAppend([UInt8](repeating: 0, count: 79)))
    #expect(!large.canAppend([UInt8](repeating: 0, count: 80)))
    // A single command may exceed the size limit of an entry with several commands.
    #expect(EntryBuilder().canAppend([UInt8](repeating: 0, count: EntryBuilder.commandBytesMax)))
  }

  @Test func malformedPayloadsAreRejected() throws {
    let good = payload([[1, 2], [3]])
    #expect(throws: DecodeError.self) { try EntryCursor(good, skipping: 3) }
    #expect(throws: DecodeError.self) { try EntryCursor([1] + good.dropFirst()) }
    #expect(throws: DecodeError.self) { try EntryCursor([2, 0, 0, 0, 0] + good[5...]) }
    #expect(throws: DecodeError.self) { try EntryCursor([2, 1, 0x10, 0, 0] + good[5...]) }
    let unstamped = Array(good[..<5]) + [UInt8](repeating: 0, count: 8) + good[13...]
    #expect(throws: DecodeError.self) { try EntryCursor(unstamped) }
    for count in 0..<good.count {
      #expect(throws: DecodeError.self) { try commands(EntryCursor(Array(good[..<count]))) }
    }
  }
}
