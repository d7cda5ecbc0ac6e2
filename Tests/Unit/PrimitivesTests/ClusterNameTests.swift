import FSPrimitives
import Testing

@Suite struct ClusterNameTests {
  @Test(arguments: ["a", "demo", "shop-2", "7", "a-", String(repeating: "a", count: 63)])
  func validNamesAreAccepted(name: String) { #expect(ClusterName.isValid(name)) }

  @Test(arguments: ["", "Demo", "a b", "a_b", "-a", "ü", "a.b", String(repeating: "a", count: 64)])
  func invalidNamesAreRejected(name: String) { #expect(!ClusterName.isValid(name)) }
}
