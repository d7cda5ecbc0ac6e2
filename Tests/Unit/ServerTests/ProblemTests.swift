import FSAPI
import FSNode
import FSPrimitives
import FSTables
import Testing

@testable import FSServer

@Suite struct ProblemTests {
  @Test func aProblemIncludesAllItsFields() {
    var problem = Problem(.conditionFailed, "Read \"it\" again.")
    problem.table = "packages"
    problem.key = "g++,\"x\""
    problem.operation = 3
    problem.currentETag = Timestamp(12)
    let text = String(decoding: problemBody(problem, requestID: "n1-2-3"), as: UTF8.self)
    #expect(
      text == #"{"type":"urn:filestore:condition-failed","title":"The condition failed","status":412,"#
        + #""detail":"Read \"it\" again.","code":"condition-failed","retry":"never","table":"packages","#
        + #""key":"g++,\"x\"","operation":3,"current_etag":"12","request_id":"n1-2-3"}"#)
  }

  @Test func aLeaderIsNamedWithItsAddress() {
    var problem = Problem(.draining, "Try another node.")
    problem.leader = "n2"
    let text = String(decoding: problemBody(problem, requestID: "1", leaderAddress: "https://h:1"), as: UTF8.self)
    #expect(text.contains(#""leader":"n2","leader_address":"https://h:1""#))
    #expect(text.contains(#""retry":"elsewhere""#))
  }

  @Test func aRedirectionHasTheRangeOfItsShard() {
    var span = ShardSpan()
    span.start = [0x6D, 0, 1]
    var problem = Problem(.wrongNode, "Send it to n2.")
    problem.redirection = Redirection(shard: ShardID(7), span: span, epoch: 9)
    let text = String(decoding: problemBody(problem, requestID: "1"), as: UTF8.self)
    #expect(text.contains(#""epoch":9,"shard":{"id":7,"start":"bQAB","end":""}"#))
  }

  @Test func everyCodeHasAnErrorStatusAndATitle() {
    for code in ErrorCode.allCases {
      #expect(code.status >= 400 && code.status < 600)
      #expect(!code.title.isEmpty && code.name.utf8.allSatisfy { $0 == 0x2D || (0x61...0x7A).contains($0) })
    }
    #expect(Set(ErrorCode.allCases.map(\.name)).count == ErrorCode.allCases.count)
  }

  @Test func theResultsOfABatchHaveStatusesAndETags() {
    let version = Timestamp(2)
    let outcomes: [RowOutcome] = [
      .created(version), .patched(version), .deleted(version), .checked(nil), .replaced(.zero),
    ]
    #expect(
      String(decoding: batchResultsJSON(outcomes), as: UTF8.self) == """
        {"results":[{"status":201,"etag":"2"},{"status":200,"etag":"2"},{"status":204},{"status":200},{"status":200}]}
        """)
  }
}
