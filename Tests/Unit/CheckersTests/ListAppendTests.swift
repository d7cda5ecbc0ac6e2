import FSCheckers
import Testing

@Suite struct ListAppendTests {
  private typealias Step = ListTransaction.Step

  private func committed(_ steps: Step...) -> ListTransaction { ListTransaction(steps, status: .committed) }

  private func kinds(_ history: [ListTransaction], x: [UInt64], y: [UInt64] = []) -> [Anomaly.Kind] {
    findAnomalies(in: history, lists: ["x": x, "y": y]).map(\.kind)
  }

  @Test func aSerialHistoryHasNoAnomalies() {
    let history = [
      committed(.read("x", []), .append("x", 1), .append("y", 2)),
      committed(.read("x", [1]), .append("x", 3), .read("x", [1, 3])),
      ListTransaction([.append("y", 4), .read("y", [2, 4])], status: .aborted),
      committed(.read("x", [1, 3]), .read("y", [2])),
    ]
    #expect(kinds(history, x: [1, 3], y: [2]).isEmpty)
  }

  @Test func anUnknownTransactionCommittedIfAnyOfItsValuesIsVisible() {
    let history = [ListTransaction([.append("x", 1), .append("y", 2)], status: .unknown)]
    #expect(kinds(history, x: []).isEmpty)
    #expect(kinds(history, x: [1], y: [2]).isEmpty)
    #expect(kinds(history, x: [1]) == [.lostAppend])
  }

  @Test func aMissingOrRepeatedValueIsALostAppend() {
    let history = [committed(.append("x", 1))]
    #expect(kinds(history, x: []) == [.lostAppend])
    #expect(kinds(history, x: [1, 1]) == [.lostAppend])
  }

  @Test func aReadMustBeAPrefixAndIncludeOwnAppends() {
    let skipping = [committed(.append("x", 1)), committed(.append("x", 2)), committed(.read("x", [2]))]
    #expect(kinds(skipping, x: [1, 2]) == [.inconsistentRead])
    let blind = [committed(.append("x", 1), .read("x", []))]
    #expect(kinds(blind, x: [1]) == [.inconsistentRead])
  }

  @Test func interleavedWritesAreG0() {
    let history = [committed(.append("x", 1), .append("y", 2)), committed(.append("x", 3), .append("y", 4))]
    #expect(kinds(history, x: [1, 3], y: [4, 2]) == [.g0])
    #expect(kinds(history, x: [1, 3], y: [2, 4]).isEmpty)
  }

  @Test func aVisibleAbortedWriteIsG1a() {
    let aborted = ListTransaction([.append("x", 1)], status: .aborted)
    let reader = committed(.read("x", [1]))
    #expect(kinds([aborted, reader], x: []) == [.g1a])
    #expect(kinds([aborted], x: [1]) == [.g1a])
  }

  @Test func anIntermediateReadIsG1b() {
    let history = [committed(.append("x", 1), .append("x", 2)), committed(.read("x", [1]))]
    #expect(kinds(history, x: [1, 2]) == [.g1b])
  }

  @Test func circularInformationFlowIsG1c() {
    let history = [committed(.append("x", 1), .read("y", [2])), committed(.append("y", 2), .read("x", [1]))]
    #expect(kinds(history, x: [1], y: [2]) == [.g1c])
  }

  @Test func readSkewAndALostUpdateAreGSingle() {
    let skew = [committed(.read("x", []), .read("y", [2])), committed(.append("x", 1), .append("y", 2))]
    #expect(kinds(skew, x: [1], y: [2]) == [.gSingle])
    let lost = [committed(.read("x", []), .append("x", 1)), committed(.read("x", []), .append("x", 2))]
    #expect(kinds(lost, x: [1, 2]) == [.gSingle])
  }

  @Test func writeSkewIsG2Item() {
    let history = [committed(.read("x", []), .append("y", 1)), committed(.read("y", []), .append("x", 2))]
    #expect(kinds(history, x: [2], y: [1]) == [.g2Item])
  }

  @Test func aStaleReadViolatesRealTimeOnlyAfterTheAcknowledgement() {
    let writer = ListTransaction([.append("x", 1)], status: .committed, began: 0, ended: 10)
    let unrelated = ListTransaction([.read("y", [])], status: .committed, began: 1, ended: 12)
    let during = ListTransaction([.read("x", [])], status: .committed, began: 10, ended: 20)
    let after = ListTransaction([.read("x", [])], status: .committed, began: 15, ended: 20)
    #expect(kinds([writer, unrelated, during], x: [1]).isEmpty)
    #expect(kinds([writer, unrelated, after], x: [1]) == [.realTime])
  }
}
