import FSAPI
import FSPrimitives
import FSTables
import Testing

@testable import FSServer

@Suite struct RequestCostTests {
  private func cost(_ operation: Operation) -> Nanoseconds {
    operation.cost(RequestKind(operation), bytes: operation.byteCount).serving
  }

  private func scan(limit: String?) -> Operation {
    var query = ScanQuery(table: "t")
    query.limit = limit.map { Array($0.utf8) }
    return .scan(query)
  }

  @Test func theCostGrowsWithRowsAndBytes() {
    let costs = [
      .get(path("t", "k"), columns: nil), .put(path("t", "k"), body: [], .none), scan(limit: "100"), scan(limit: nil),
      .follower(scan(limit: "2000")), .batch(body: Array(repeating: 0, count: 100_000)), scan(limit: "10000"),
    ].map(cost)
    #expect(zip(costs, costs.dropFirst()).allSatisfy { $0 < $1 })
    #expect(cost(scan(limit: "999999999999999999")) == costs.last)
    #expect(cost(scan(limit: "x")) == cost(scan(limit: nil)))
  }

  @Test(arguments: [
    ("GET", "/v1/cluster", false, true), ("GET", "/v1/jobs", false, true),
    ("GET", "/v1/tables/t/rows/k", false, false), ("GET", "/v1/tables/t/rows/k", true, true),
    ("POST", "/v1/transactions", false, false), ("POST", "/v1/transactions/ID/commit", false, true),
  ])
  func administrationAndOpenTransactionsAreEssential(
    method: String, target: String, isInTransaction: Bool, isEssential: Bool
  ) {
    let id = TransactionID(begin: Timestamp(1), coordinator: NodeID(1), user: "u").description
    let routed = route(
      method == "GET" ? .get : .post, target.replacing("ID", with: id),
      isInTransaction ? [.fsTransaction: id] : [:])
    guard case .operation(let operation) = routed else {
      Issue.record("not an operation: \(routed)")
      return
    }
    #expect(operation.isEssential(RequestKind(operation)) == isEssential)
    #expect(Operation.scoped(TableScope(), operation).isEssential(RequestKind(operation)) == isEssential)
  }
}
