import FSEncoding
import FSNode
import FSPrimitives
import Testing

/// All times are in seconds. The true time is 1,000 at the monotonic time 0.
@Suite struct ClusterClockTests {
  private struct Observer {
    var clock = ClusterClock(me: NodeID(1))
    var electorate: ClusterClock.Electorate
    var elapsed: UInt64 = 0

    var now: Instant { .zero + .seconds(elapsed) }
    var time: Int64? { clock.estimate(at: now, among: electorate)?.time(at: now).map { $0.microseconds / 1_000_000 } }
    var difference: ClusterClock.Difference? { clock.difference(at: now, among: electorate) }

    /// Reads the clocks of nodes 1, 2 and so on, which are ahead by these amounts. Nil is a node that sends nothing.
    mutating func read(_ errors: [Int64?], after seconds: UInt64 = 0) {
      elapsed += seconds
      for case (let index, let error?) in errors.enumerated().reversed() {
        let reading = ClockReading(microseconds: 1_000_000 * (1_000 + Int64(elapsed) + error), readAt: now)
        let electorate = electorate
        if index == 0 {
          clock.noteOwn(reading, among: electorate)
        } else {
          clock.note(reading, of: NodeID(UInt32(index + 1)))
        }
      }
    }
  }

  private static func voters(_ lists: ClosedRange<UInt32>...) -> ClusterClock.Electorate {
    .majorities(lists.map { list in list.map { NodeID($0) } })
  }

  @Test func theTimeIsTheLatestThatAMajorityHasReached() {
    let cases: [(errors: [Int64?], time: Int64?)] = [
      ([500, 0], 1_000), ([0, -500], 500), ([0, nil], nil),
      ([500, 0, 1], 1_001), ([-500, 0, 1], 1_000), ([500, 0, nil], 1_000), ([500, nil, nil], nil),
      ([500, 500, 0], 1_500), ([500, 500, 0, 0], 1_000), ([500, 500, 0, nil, nil], 1_000),
    ]
    for (errors, time) in cases {
      var observer = Observer(electorate: Self.voters(1...UInt32(errors.count)))
      observer.read(errors)
      #expect(observer.time == time, "\(errors)")
    }
  }

  @Test func aChangeOfMembersNeedsBothMajorities() {
    var observer = Observer(electorate: Self.voters(1...3, 3...5))
    observer.read([500, 500, 0])
    #expect(observer.time == nil)
    observer.read([500, 500, 0, 0])
    #expect(observer.time == 1_000)
  }

  @Test func readingsAdvanceAndThenExpire() {
    var observer = Observer(electorate: Self.voters(1...3))
    observer.read([500, 0, 0])
    let estimate = observer.clock.estimate(at: observer.now, among: observer.electorate)
    observer.read([500], after: 9)
    #expect(observer.time == 1_009)
    #expect(estimate != nil && estimate?.time(at: observer.now) == nil)
    observer.read([500], after: 1)
    #expect(observer.time == nil)
  }

  @Test func onlyALastingDifferenceIsAProblem() {
    var observer = Observer(electorate: Self.voters(1...3))
    // Delayed messages make both peers seem to be behind.
    observer.read([0, -60, -60])
    for _ in 0..<15 {
      #expect(observer.difference?.isProblem != true)
      observer.read([0], after: 1)
    }
    for _ in 0..<15 { observer.read([-60, 0, 0], after: 1) }
    #expect(observer.difference?.isProblem == true)
    #expect(observer.difference?.microseconds == -60_000_000)
    observer.read([0, 0, 0], after: 1)
    #expect(observer.difference?.isProblem == false)
  }

  @Test func aLoneNodeIgnoresAJumpUntilItIsConfirmed() {
    var observer = Observer(electorate: .alone)
    observer.read([0])
    observer.read([5], after: 1)
    #expect(observer.time == 1_006)
    observer.read([500], after: 1)
    observer.read([500], after: 10_000)
    #expect(observer.time == 11_007)
    #expect(observer.difference?.isJump == true)
    observer.clock.confirmJump()
    #expect(observer.time == 11_502)
    #expect(observer.difference?.isProblem == false)
  }

  @Test func aCorrectedClockNeedsNoConfirmation() {
    var observer = Observer(electorate: .alone)
    for (error, time): (Int64, Int64) in [(0, 1_001), (500, 1_002), (0, 1_003), (-500, 504), (0, 1_005)] {
      observer.read([error], after: 1)
      #expect(observer.time == time)
      #expect(observer.difference?.isJump == (error > 0))
    }
  }

  @Test func aClockThatWasWrongAtTheStartIsForgotten() {
    var observer = Observer(electorate: .alone)
    observer.read([100_000])
    observer.read([0], after: 1)
    observer.read([0], after: 3_600)
    observer.read([500], after: 1)
    #expect(observer.difference?.isJump == true)
  }

  @Test func theMessageHasAStableFormat() throws {
    let bytes: [UInt8] = [70, 8, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0]
    var writer = ByteWriter()
    PeerMessage.wallClock(microseconds: 0x102).encode(into: &writer)
    #expect(writer.bytes == bytes)
    #expect(try PeerMessage.decodeAll(bytes) == [.wallClock(microseconds: 0x102)])
    #expect(throws: DecodeError.self) { try PeerMessage.decodeAll(bytes.dropLast() + [0x10]) }
  }
}
