import FileStoreClient
import Foundation
import TestNodes
import Testing

@testable import FSAdmin
@testable import fscluster

@Suite(.serialized) struct TransactionsCommandTests {
  @Test func theListsOfAllNodesAreMerged() throws {
    let common = #""user":"ada","isolation":"serializable","locks":2,"written_bytes":2048"#
    let bodies = [
      """
      {"node":"n1","oldest_snapshot":"100","transactions":[{"id":"b","state":"running","age_ms":1500,\(common)}],
       "lock_waits":[{"transaction":null,"table":"t","key":null,"blocked_by":[],"wait_ms":100}]}
      """,
      """
      {"node":"n2","oldest_snapshot":"99","transactions":[{"id":"a","state":"idle","age_ms":75000,\(common)}],
       "lock_waits":[{"transaction":"b","table":"t","key":"7","blocked_by":["a"],"wait_ms":1200}]}
      """,
    ]
    let responses = try bodies.map { try JSONDecoder().decode(NodeTransactions.self, from: Data($0.utf8)) }
    let overview = TransactionOverview(responses, unreachable: [])
    let expected = """
      transaction  node  user  isolation     state           age  locks  written
      a            n2    ada   serializable  idle     1 min 15 s      2  2.0 KiB
      b            n1    ada   serializable  running       1.5 s      2  2.0 KiB

      waiter  table  key  waiting  blocked by
      b       t      7      1.2 s  a
      -       t      -      0.1 s  -

      oldest snapshot: 99
      """
    #expect(overview.lines.joined(separator: "\n") == expected)
    #expect(Console.json(overview).hasPrefix(#"{"lock_waits":[{"blocked_by":["a"],"key":"7","node":"n2","#))
  }

  @Test func aTransactionIsListedAndAStoppedNodeIsReported() throws {
    struct Began: Decodable { var id: String }
    let local = try LocalCluster()
    defer { local.destroy() }
    try local.start("n1", "n2")
    let directory = try ClusterDirectory(local.directory)
    let cluster = try Cluster(directory.clientConfiguration(identity: directory.adminIdentity()))
    var begin = ClientRequest(.post, "/v1/transactions", isSafeToRetry: true)
    begin.endpoint = 1
    let id = try Cluster.decode(Began.self, cluster.send(begin).body, of: begin.path).id

    let result = try run(TransactionsCommand.self, "--directory", local.directory)
    #expect(result.text.contains("\(id)  n2") && result.text.contains("oldest snapshot: "), "\(result)")
    #expect(result.text.contains("The transactions of n3 are missing") && result.error?.outcome == .degraded)
  }
}
