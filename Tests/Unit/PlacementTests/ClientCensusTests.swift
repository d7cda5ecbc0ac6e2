import FSPlacement
import FSPrimitives
import Testing

@Suite struct ClientCensusTests {
  /// Returns the home after each period, given the transactions of n1 and n2. A star marks a home that attracts the leader.
  private func homes(_ periods: [(UInt32, UInt32)]) -> [String] {
    let settings = PlacementSettings()
    let shard = ShardID(100)
    var census = ClientCensus(at: .zero)
    var now = Instant.zero
    return periods.map { first, second in
      census.count(ClientLoad(shard: shard, transactions: first), at: NodeID(1))
      census.count(ClientLoad(shard: shard, transactions: second), at: NodeID(2))
      now = now + settings.clientPeriod
      census.advance(to: now, settings: settings)
      return census.home(of: shard).map { "\($0.node)" + ($0.attractsLeader ? "*" : "") } ?? "-"
    }
  }

  @Test func aNodeBecomesTheHomeAfterThreeDominantPeriodsInARow() {
    #expect(homes([(10, 90), (10, 90), (10, 90)]) == ["-", "-", "n2*"])
    #expect(homes([(0, 99), (0, 99), (20, 80), (0, 99), (0, 99)]).allSatisfy { $0 == "-" })
    #expect(homes([(0, 99), (99, 0), (0, 99), (99, 0)]).allSatisfy { $0 == "-" })
  }

  @Test func aFewTransactionsAttractNothing() { #expect(homes([(0, 20), (0, 20), (0, 20)]).last == "-") }

  @Test func theHomeStaysUntilItsShareFallsBelowAHalf() {
    let later = homes([(0, 99), (0, 99), (0, 99), (40, 60), (0, 0), (99, 0), (99, 0), (99, 0)]).dropFirst(3)
    #expect(Array(later) == ["n2", "n2", "-", "-", "n1*"])
  }

  @Test func aQuietDatabaseIsForgotten() {
    let periods: [(UInt32, UInt32)] = Array(repeating: (0, 99), count: 3) + Array(repeating: (0, 0), count: 60)
    #expect(Array(homes(periods).suffix(2)) == ["n2", "-"])
  }
}
