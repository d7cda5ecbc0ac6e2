import FSPrimitives
import FSSQLSession
import Testing

@Suite struct TenantSampleTests {
  private var sample = TenantSample()

  private func rows(atSecond second: UInt64) -> [String] {
    sample.rows(at: .zero + .seconds(second)).map { String(decoding: $0, as: UTF8.self) }
  }

  @Test mutating func oldEntriesDoNotCount() {
    sample.add("old", in: "s", at: .zero)
    sample.add("new", in: "s", at: .zero + .seconds(30))
    #expect(rows(atSecond: 59).count == 2)
    #expect(rows(atSecond: 61) == [#"{"storage":"s","tenant":"new","calls":64,"window_ms":60000}"#])
  }

  @Test mutating func aFullSampleCoversLessTimeAndReportsFewTenants() {
    for number in 0..<2 * TenantSample.entriesMax {
      let second: UInt64 = number < TenantSample.entriesMax ? 1 : 8
      sample.add(number % 2 == 0 ? "hot" : String(number), in: "s", at: .zero + .seconds(second))
    }
    let rows = rows(atSecond: 10)
    #expect(rows.count == TenantSample.reportedTenantsMax + 1)
    #expect(rows.first == #"{"storage":"s","tenant":"hot","calls":131072,"window_ms":2000}"#)
  }

  @Test mutating func aLongValueCountsWithoutItsText() {
    sample.add(String(repeating: "x", count: 257), in: "s", at: .zero)
    #expect(rows(atSecond: 1) == [#"{"storage":"s","tenant":null,"calls":64,"window_ms":60000}"#])
  }
}
