import FSPlacement
import FSPrimitives
import FSRaft
import Testing

@Suite struct WriteCensusTests {
  /// Returns whether the oracle moves to n2 after each period, given the writes on n2 and on the oracle's node.
  private func successors(
    _ periods: [(other: UInt64, own: UInt64)], state: NodeView.State = .up, me: NodeLabels = NodeLabels(),
    hasClients: Bool = false
  ) -> [Bool] {
    let other = NodeView(Member(node: NodeID(2), incarnation: Incarnation(1)), state)
    var (census, now) = (WriteCensus(at: .zero), Instant.zero)
    return periods.map { period in
      census.count(period.other, at: NodeID(2))
      census.own += period.own
      now = now + WriteCensus.period
      return census.successor(of: me, among: [other], busyLoad: 100, at: now) { _ in hasClients } == other
    }
  }

  @Test func theOracleMovesToTheNodeWithConsistentlyMostWrites() {
    #expect(successors([(5000, 2000), (5000, 2000)]) == [false, true])
    #expect(successors([(5000, 0), (0, 0), (5000, 0)]) == [false, false, false])
  }

  @Test func theOracleJoinsTheClientsForFewWritesUnlessItsOwnNodeWritesToo() {
    #expect(successors([(50, 0), (50, 0)], hasClients: true) == [false, true])
    #expect(successors([(50, 30), (50, 30)], hasClients: true) == [false, false])
    #expect(successors([(0, 0), (0, 0)], hasClients: true) == [false, false])
  }

  @Test func theOracleStaysForFewWritesASmallLeadOrAnIneligibleNode() {
    #expect(successors([(900, 0), (900, 0)]) == [false, false])
    #expect(successors([(5000, 2500), (5000, 2500)]) == [false, false])
    #expect(successors([(5000, 0), (5000, 0)], state: .drained) == [false, false])
    #expect(successors([(5000, 0), (5000, 0)], me: NodeLabels(prefersLeading: true)) == [false, false])
  }
}
