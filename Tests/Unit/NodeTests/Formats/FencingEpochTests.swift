import FSAPI
import FSPrimitives
import Testing

@Suite struct FencingEpochTests {
  private func base(after text: String, in generation: UInt8, at time: UInt64) throws -> UInt64 {
    try #require(FencingEpoch(value: text)).continued(in: Generation(generation), wallMilliseconds: time).base
  }

  @Test func theEpochRisesOnlyWhenAHistoryBegins() throws {
    #expect(try (0...5).map { try base(after: "7 2", in: $0, at: 9_000) } == [7, 7, 7, 7, 9_000, 9_000])
  }

  @Test func aClockThatIsBehindDoesNotLowerTheEpoch() throws {
    #expect(try base(after: "9000 2", in: 4, at: 50) == 10_000)
  }

  @Test func aRestoreRaisesTheEpochWhateverGenerationHasWrittenTheRow() throws {
    let restored = String(decoding: ClientLeaseTable.restoredEpoch(Array("7 4".utf8)), as: UTF8.self)
    #expect(try base(after: restored, in: 2, at: 9_000) == 9_000)
  }

  @Test func theRowIsText() {
    #expect(FencingEpoch(value: "9000 2")?.value == Array("9000 2".utf8))
    #expect(["", "1", "1 256", "-1 0"].allSatisfy { FencingEpoch(value: $0) == nil })
  }
}
