import Testing

@testable import fscluster

@Suite struct SaturatedGroupTests {
  private var group = SaturatedGroup(node: "n2", lane: .init(lane: 1, shard: 104, hasSpareLane: true), name: "shop")

  private func tenant(share: Double) -> BusyTenant {
    BusyTenant(
      database: "shop", group: "shop", partition: "orders_1", tenant: "a b; c", rate: 100, share: share,
      table: "public.orders", modulus: 4, remainder: 1)
  }

  @Test mutating func anUndividedGroupIsDistributed() {
    group.candidate = .init(database: "shop", table: "public.orders", column: "tenant")
    #expect(group.finding.remedy.contains("`fscluster distribute public.orders:tenant --database shop --dry-run`"))
    group.lane.hasSpareLane = false
    #expect(group.finding.remedy.hasPrefix("No other lane is idle"))
  }

  @Test mutating func aGroupOfSmallTenantsIsSplit() {
    group.busiestTenant = tenant(share: 0.1)
    #expect(group.finding.remedy.contains("`fscluster split-group public.orders 1/4 --database shop`"))
  }

  @Test mutating func aLargeTenantIsIsolatedAndNamedOnlyOnRequest() {
    group.busiestTenant = tenant(share: 0.5)
    #expect(!"\(group.finding)".contains("a b"))
    group.showsKeys = true
    #expect(group.finding.remedy.contains("`fscluster isolate public.orders 'a b; c' --database shop`"))
  }

  @Test mutating func noCommandDividesOneTenant() {
    group.busiestTenant = tenant(share: 0.9)
    #expect(!group.finding.remedy.contains("fscluster"))
  }
}
