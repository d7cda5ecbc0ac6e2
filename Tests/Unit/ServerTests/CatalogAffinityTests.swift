import FSPrimitives
import FSSQLSession
import Testing

@testable import FSServerSQL

@Suite struct CatalogAffinityTests {
  private let affinity = CatalogAffinity()

  /// Counts statements, and returns whether the session then follows the catalog's shard.
  private func round(catalog: Int, other: Int, hasGroups: Bool = true, at seconds: UInt64) -> Bool {
    for _ in 0..<catalog { affinity.countStatement(using: .catalogShard) }
    for _ in 0..<other { affinity.countStatement(using: .otherShards) }
    return affinity.review(databaseHasGroups: hasGroups, at: .zero + .seconds(seconds))
  }

  @Test func aNewSessionFollowsTheCatalogUnlessItsDatabaseHasGroups() {
    #expect(round(catalog: 0, other: 0, hasGroups: false, at: 1))
    #expect(!round(catalog: 0, other: 0, hasGroups: true, at: 2))
  }

  @Test func aSessionThatUsesOtherShardsNeverTriesTheLaneOfTheCatalog() {
    #expect((1...UInt64(600)).allSatisfy { !round(catalog: 10, other: 40, at: $0) })
  }

  @Test func aSessionFollowsTheCatalogOnceEnoughStatementsHaveStayedInItsShard() {
    #expect(!round(catalog: 20, other: 0, at: 1))
    #expect(round(catalog: 10, other: 10, at: 2))
    #expect(round(catalog: 0, other: 0, at: 600))
  }

  @Test func aSessionWithAMixedWorkloadStaysAsItIs() {
    #expect(!round(catalog: 40, other: 60, at: 1))
    #expect(round(catalog: 60, other: 40, at: 2))
    #expect(round(catalog: 40, other: 60, at: 3))
  }

  @Test func aSessionThatHasLeftTheLaneOfTheCatalogStaysAwayForAWhile() {
    #expect(round(catalog: 1_000, other: 0, hasGroups: false, at: 1))
    #expect(!round(catalog: 20, other: 40, hasGroups: false, at: 2))
    #expect(!round(catalog: 100, other: 0, hasGroups: false, at: 61))
    #expect(round(catalog: 100, other: 0, hasGroups: false, at: 62))
  }
}
