import Foundation
import Testing

@testable import fsbench

@Suite struct TransactionTests {
  /// As pgbench 15 prints it.
  private let output = """
    query mode: prepared
    number of clients: 64
    duration: 3 s
    number of transactions actually processed: 1845
    number of failed transactions: 0 (0.000%)
    latency average = 104.490 ms
    tps = 612.5 (without initial connection time)
    """

  @Test func commitsAndRateAreReadFromPgbench() throws {
    let result = try PostgresCounters.parse(output)
    #expect(result.commits == 1845)
    #expect(result.perSecond == 612.5)
  }

  @Test func aFailedTransactionOrAMissingLineFailsTheRun() {
    for (old, new) in [("transactions: 0", "transactions: 2"), ("processed", "x"), ("failed", "x"), ("tps", "x")] {
      let changed = output.replacingOccurrences(of: old, with: new)
      #expect(throws: BenchError.self) { try PostgresCounters.parse(changed) }
    }
  }

  @Test func theSumMustRiseByTheNumberOfCommits() throws {
    let before = CounterSum(rows: 2, value: 10)
    let after = CounterSum(rows: 2, value: 15)
    try after.verify(since: before, commits: 5, in: "test")
    #expect(throws: BenchError.self) { try after.verify(since: before, commits: 4, in: "test") }
    #expect(throws: BenchError.self) { try after.verify(since: before, commits: 6, in: "test") }
    #expect(throws: BenchError.self) { try before.verify(since: before, commits: 0, in: "test") }
  }

  @Test func aConditionalPutComparesTheModRevision() {
    let compare: [UInt8] = [0x0A, 8, 0x10, 2, 0x1A, 1, 0x6B, 0x30, 0xAC, 0x02]
    let success: [UInt8] = [0x12, 8, 0x12, 6, 0x0A, 1, 0x6B, 0x12, 1, 0x37]
    let message = EtcdMessage.put("k", "7", ifModifiedAt: 300)
    #expect(message == compare + success)
  }
}
