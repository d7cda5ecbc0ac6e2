import FSPrimitives
import FSTables
import Testing

@testable import FSNode

extension WriteBuffer {
  /// Locks a missing row with a one-byte key, and writes one byte to it.
  fileprivate mutating func put(_ key: UInt8, _ value: UInt8) {
    noteLocked([key], .update, RowState(version: nil, storedBytes: 0, row: nil, isOwn: false))
    write([key], [value])
  }

  fileprivate func value(_ key: UInt8) -> UInt8? { self[[key]]?.state.row?.first }
}

@Suite struct WriteBufferTests {
  @Test func aRollbackRestoresEarlierWritesAndUnlocksLaterRows() {
    var buffer = WriteBuffer()
    buffer.put(1, 10)
    let bytes = (all: buffer.byteCount, writes: buffer.writeBytes)
    buffer.addSavepoint("s")
    // The savepoint remains after a rollback.
    for _ in 0..<2 {
      buffer.put(1, 11)
      buffer.put(2, 20)
      let undone = buffer.rollBack(toSavepoint: "s")
      let unlocked: [[UInt8]] = undone?.unlocked.map { $0.key } ?? []
      #expect(unlocked == [[2]])
      #expect(buffer.value(1) == 10 && buffer.count == 1)
      #expect(buffer.byteCount == bytes.all && buffer.writeBytes == bytes.writes)
    }
    #expect(buffer.discarded.isEmpty, "no write has become an intent")
  }

  @Test func aSavepointHidesAnEarlierOneOfTheSameNameUntilItIsReleased() {
    var buffer = WriteBuffer()
    for value: UInt8 in [10, 11] {
      buffer.put(1, value)
      buffer.addSavepoint("s")
    }
    buffer.addSavepoint("later")
    buffer.put(1, 12)
    _ = buffer.rollBack(toSavepoint: "s")
    #expect(buffer.value(1) == 11)
    let released = [buffer.release(savepoint: "later"), buffer.release(savepoint: "s")]
    #expect(released == [false, true] && buffer.value(1) == 11)
    _ = buffer.rollBack(toSavepoint: "s")
    #expect(buffer.value(1) == 10)
  }

  @Test func storedWritesAreUndoneByDiscardingTheirGenerations() {
    var buffer = WriteBuffer()
    buffer.put(1, 9)
    buffer.put(1, 10)
    buffer.addSavepoint("s")
    buffer.put(1, 11)
    let writes: [RowWrite] = buffer.takeWrites().map { $0[0].write }
    let values: [UInt8?] = writes.map { $0.row?.first }
    let releases = writes.map { $0.releasesLock }
    #expect(values == [10, 11] && releases == [false, true])
    #expect(buffer.count == 0 && buffer.byteCount == 0)

    _ = buffer.rollBack(toSavepoint: "s")
    let generations: [UInt32] = writes.map { $0.generation } + [buffer.generation]
    let discarded = buffer.discarded
    let areDiscarded = generations.map { generation in discarded.contains { $0.contains(generation) } }
    #expect(areDiscarded == [false, true, false])
  }
}
