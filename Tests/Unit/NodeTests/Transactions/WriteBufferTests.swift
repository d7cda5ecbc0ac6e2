import FSPrimitives
import FSTables
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

extension WriteBuffer {
  /// Locks a missing row with a one-byte key, and writes one byte to it.
  fileprivate func put(_ key: UInt8, _ value: UInt8) {
    noteLocked([key], .update, RowState(version: nil, storedBytes: 0, row: nil, isOwn: false), in: ShardID(2))
    write([key], [value])
  }

  fileprivate func value(_ key: UInt8) -> UInt8? { self[[key] as [UInt8]]?.state.row?.first }
}

@Suite struct WriteBufferTests {
  @Test func aRollbackRestoresEarlierWritesAndUnlocksLaterRows() {
    let buffer = WriteBuffer(seed: 1)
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
    let buffer = WriteBuffer(seed: 1)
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
    let buffer = WriteBuffer(seed: 1)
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

  @Test func aCommandSeesOnlyEarlierWritesAndEndedOnesKeepNoVersions() {
    let buffer = WriteBuffer(seed: 1)
    func values(seenBy command: UInt32) -> [UInt8] {
      let all = KeyRange(lower: [0], upper: [9])
      return buffer.overlay([], in: all, limit: 9, before: buffer.generation(of: command)).rows.map { $0.row[0] }
    }
    buffer.put(1, 1)
    buffer.setCommands([1])
    for command: UInt32 in 2...50 {
      buffer.setCommands([1, command])
      buffer.put(1, UInt8(command))
    }
    buffer.put(2, 7)
    let seen: [[UInt8]] = [values(seenBy: 1), values(seenBy: 50), values(seenBy: 0)]
    #expect(seen == [[1], [49], [50, 7]])
    #expect(buffer.takeWrites().count == 3)
  }

  /// The model copies all writes at each savepoint. Every third key has a stored row.
  @Test(arguments: 1...4 as ClosedRange<UInt64>) func theBufferAgreesWithADictionary(seed: UInt64) {
    let buffer = WriteBuffer(seed: seed)
    var random = SeededRandom(seed: seed)
    var writes: [UInt8: [UInt8]?] = [:]
    var saved: [[UInt8: [UInt8]?]] = []
    for _ in 0..<600 {
      let key = UInt8(random.below(60))
      switch random.below(20) {
      case 0, 1:
        buffer.addSavepoint("\(saved.count)")
        saved.append(writes)
      case 2 where !saved.isEmpty:
        let index = Int(random.below(UInt64(saved.count)))
        _ = buffer.rollBack(toSavepoint: "\(index)")
        writes = saved[index]
        saved.removeSubrange((index + 1)...)
      case 3 where !saved.isEmpty:
        saved.removeLast()
        _ = buffer.release(savepoint: "\(saved.count)")
      case 4 where random.below(8) == 0:
        _ = buffer.takeWrites()
        writes = [:]
        saved = saved.map { _ in [:] }
      default:
        buffer.noteLocked(
          [key], .update, RowState(version: nil, storedBytes: 0, row: nil, isOwn: false), in: ShardID(2))
        guard random.below(4) > 0 else { break }
        let row: [UInt8]? = random.below(4) == 0 ? nil : [UInt8(random.below(200))]
        buffer.write([key], row)
        writes[key] = .some(row)
      }
      let range = KeyRange(lower: [key / 2], upper: [key + 1], isDescending: random.below(2) == 0)
      compare(buffer, with: writes, in: range, limit: 1 + Int(random.below(20)))
    }
  }

  private func compare(_ buffer: WriteBuffer, with writes: [UInt8: [UInt8]?], in range: KeyRange, limit: Int) {
    var stored = (range.lower[0]..<range.upper[0]).filter { $0 % 3 == 0 }.map { KeyedRow(key: [$0], row: [255]) }
    if range.isDescending { stored.reverse() }
    // A scan sees a note as a deletion.
    let visible = writes.mapValues { (row: [UInt8]?) -> [UInt8]? in ChangeNote.isNote(row ?? []) ? nil : row }
    let expected = range.overlay(stored, with: visible.map { (key: [$0.key], row: $0.value) })
    let covered = expected.count > limit ? range.through(expected[limit - 1].key) : range
    let found = buffer.overlay(stored, in: range, limit: limit)
    let agrees = found.rows == Array(expected.prefix(limit)) && found.covered == covered
    #expect(agrees && (buffer.writeBytes == 0) == writes.isEmpty)
  }
}
