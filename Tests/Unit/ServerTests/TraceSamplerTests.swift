import FSAPI
import FSPrimitives
import FSServer
import Testing

@Suite struct TraceSamplerTests {
  private static let header = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
  private let start = Instant(nanoseconds: 5_000_000_000)

  private func sampled(_ count: Int, _ sampler: TraceSampler, _ header: String, at now: Instant) -> Int {
    (0..<count).count { _ in sampler.sample(TraceParent(header.utf8), at: now) != nil }
  }

  @Test func aTraceparentIsParsed() {
    let context = SpanContext(
      traceHigh: 0x4BF9_2F35_77B3_4DA6, traceLow: 0xA3CE_929D_0E0E_4736, span: 0xF067_AA0B_A902_B7)
    #expect(TraceParent(Self.header.utf8)?.context == context)
    #expect(TraceParent("01\(Self.header.dropFirst(2))-more".utf8)?.context == context)
  }

  @Test(arguments: [
    "", String(header.dropLast()), header + "-more", header.uppercased(), "ff\(header.dropFirst(2))",
    "01\(header.dropFirst(2))0", "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
    "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
  ])
  func anInvalidTraceparentIsIgnored(text: String) { #expect(TraceParent(text.utf8) == nil) }

  @Test func theSampledFlagIsRateLimited() {
    let sampler = TraceSampler(ratio: 0, seed: 1)
    #expect(sampled(1000, sampler, Self.header, at: start) == 100 && sampler.limitedCount == 900)
    #expect(sampled(1000, sampler, Self.header, at: start + .milliseconds(100)) == 10)
    #expect(sampled(1000, sampler, Self.header, at: start + .seconds(3600)) == 100)
  }

  @Test func theRatioAppliesUnlessTheClientHasDeclined() {
    #expect(sampled(1000, TraceSampler(ratio: 0, seed: 1), "", at: start) == 0)
    #expect(sampled(1000, TraceSampler(ratio: 1, seed: 1), "", at: start) == 1000)
    #expect((850...1150).contains(sampled(10_000, TraceSampler(ratio: 0.1, seed: 1), "", at: start)))
    #expect(sampled(1000, TraceSampler(ratio: 1, seed: 1), Self.header.dropLast() + "0", at: start) == 0)
  }
}
