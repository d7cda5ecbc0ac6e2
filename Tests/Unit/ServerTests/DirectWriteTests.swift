import FSPrimitives
import Testing

@testable import FSServerSQL

@Suite struct DirectWriteTests {
  private func time(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: milliseconds * 1_000_000) }

  @Test func aRowIsHandedToItsWaitersInOrder() {
    var claims = RowClaims<String>()
    let busy = [[1], [2, 1], [2]].map { claims.claim($0, holding: nil, until: time(10)) }
    #expect(busy == [nil, 1, nil])
    let areQueued = [("a", 20), ("too urgent", 15), ("b", 20)].map { claims.add($0, for: 1, until: time($1)) }
    #expect(areQueued == [true, false, true])
    let holders = (0..<3).map { _ in claims.release(1) }
    #expect(holders == ["a", "b", nil])
  }

  @Test func locksThatStayPauseWritesOnlyRarely() {
    var pause = WritePause()
    let delayed = (UInt64(1)...15_000).filter { pause.delaysWrite(at: time($0), deadline: time($0 + 5_000)) }
    #expect(delayed == Array(64..<114) + Array(10_064..<10_114))
  }
}
