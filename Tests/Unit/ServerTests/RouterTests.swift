import FSAPI
import FSNode
import FSPrimitives
import FSTables
import FSTransport
import Testing

@testable import FSServer

@Suite struct RouterTests {
  @Test func rowsAreReadWrittenAndDeletedByTheirPath() {
    let body = Array("{\"v\":1}".utf8)
    #expect(route(.get, "/v1/tables/t/rows/a") == .operation(.get(path("t", "a"), columns: nil)))
    #expect(
      route(.put, "/v1/tables/t/rows/a", body: "{\"v\":1}") == .operation(.put(path("t", "a"), body: body, .none)))
    #expect(
      route(.patch, "/v1/tables/t/rows/a", body: "{\"v\":1}") == .operation(.patch(path("t", "a"), body: body, .none)))
    #expect(route(.delete, "/v1/tables/t/rows/a") == .operation(.delete(path("t", "a"), .none)))
  }

  @Test func aKeyStaysAsItWasSentAndATableIsDecoded() {
    #expect(route(.get, "/v1/tables/%74/rows/g++%2C%2f") == .operation(.get(path("t", "g++%2C%2f"), columns: nil)))
    #expect(errorCode(.get, "/v1/tables/%7/rows/a") == .invalidArgument)
    #expect(errorCode(.get, "/v1/tables/%ff/rows/a") == .invalidArgument)
    #expect(errorCode(.get, "/v1/tables/t/rows/a/b") == .notFound)
  }

  @Test func keysThatNormalizationRemovesAreRejectedInAPath() {
    for key in ["", ".", "..", "%2E", "%2e%2E", ".%2e"] {
      for method in [HTTPMethod.get, .put, .patch, .delete] {
        #expect(errorCode(method, "/v1/tables/t/rows/" + key) == .invalidKey, "\(key)")
      }
    }
    for key in ["...", ".a", "a.", ".,", "%252E", "%2"] {
      #expect(errorCode(.get, "/v1/tables/t/rows/" + key) == nil, "\(key)")
    }
  }

  @Test func aKeyInTheQueryIsJSON() {
    let keys = [
      "%22%22": "", "%22..%22": "..", "%22a+b%2B%22": "a%20b%2B", "-7": "-7",
      "%5B%22x%2Cy%22%2C+1,true%5D": "x%2Cy,1,true",
    ]
    for (json, key) in keys {
      #expect(route(.delete, "/v1/tables/t/row?key=" + json) == .operation(.delete(path("t", key), .none)))
    }
    #expect(
      route(.get, "/v1/tables/t/row?columns=a+b&key=1&columns=c%2Cd")
        == .operation(.get(path("t", "1"), columns: Array("a b,c%2Cd".utf8))))
    for query in ["", "?key=", "?key=bash", "?key=null", "?key=[]", "?key=[[1]]", "?key={}", "?key=%22%ff%22"] {
      #expect(errorCode(.delete, "/v1/tables/t/row" + query) == .invalidKey, "\(query)")
    }
    for query in ["?key=1&key=2", "?key=1&columns=a", "?key=%2"] {
      #expect(errorCode(.delete, "/v1/tables/t/row" + query) == .invalidArgument, "\(query)")
    }
    #expect(errorCode(.post, "/v1/tables/t/row?key=1") == .methodNotAllowed)
  }

  @Test func droppingATableNeedsItsNameAsConfirmation() {
    #expect(route(.delete, "/v1/tables/a+b%20c?confirm=a%2Bb+c") == .operation(.dropTable("a+b c")))
    for target in ["t", "t?confirm", "t?confirm=true", "t?confirm=T", "t?confirm=t&x=1", "%C3%A9?confirm=e%CC%81"] {
      #expect(errorCode(.delete, "/v1/tables/" + target) == .invalidArgument, "\(target)")
    }
  }

  @Test func entityTagListsUseWeakComparison() {
    func matches(_ header: String) -> Bool? {
      Array(header.utf8).withUnsafeBytes { EntityTagList($0)?.matches(Timestamp(12)) }
    }
    for header in ["*", #""12""#, #"W/"12""#, #""1", W/"12""#, #", "a,b" ,,"12","#] {
      #expect(matches(header) == true, "\(header)")
    }
    for header in ["", #""1""#, #""012""#, #""1,12""#, #""*""#, "\"\""] {
      #expect(matches(header) == false, "\(header)")
    }
    for header in ["12", #""12"#, #"w/"12""#, "W/", #""1" "12""#, #"*, "12""#] {
      #expect(matches(header) == nil, "\(header)")
    }
  }

  @Test func scanParametersAreFormDecoded() {
    var query = ScanQuery(table: "t")
    (query.start, query.hasTextBounds) = (Array("a%2C b%2B".utf8), true)
    query.limit = Array("5".utf8)
    query.order = Array("desc".utf8)
    #expect(route(.get, "/v1/tables/t/rows?start=a%2C+b%2B&limit=%35&%6Frder=desc") == .operation(.scan(query)))
    #expect(errorCode(.get, "/v1/tables/t/rows?limit=5&limit=6") == .invalidArgument)
    #expect(errorCode(.get, "/v1/tables/t/rows?start=a&end_key=1") == .invalidArgument)
    #expect(errorCode(.get, "/v1/tables/t/rows?first=5") == .invalidArgument)
  }

  @Test func aScanIsStreamedIfTheClientAcceptsNDJSON() {
    var query = ScanQuery(table: "t")
    query.limit = Array("50000".utf8)
    let accept: [KnownHeader: String] = [.accept: "application/json, Application/X-NDJSON;q=0.9"]
    #expect(route(.get, "/v1/tables/t/rows?limit=50000", accept) == .stream(query, rowsMax: 50000))
    #expect(route(.get, "/v1/tables/t/rows", accept) == .stream(ScanQuery(table: "t"), rowsMax: nil))
    #expect(errorCode(.get, "/v1/tables/t/rows?limit=0", accept) == .invalidArgument)
  }

  @Test func conditionsAreReadStrictly() {
    func condition(_ headers: [KnownHeader: String]) -> Condition? {
      guard case .operation(.delete(_, let condition)) = route(.delete, "/v1/tables/t/rows/a", headers) else {
        return nil
      }
      return condition
    }
    #expect(condition([.ifMatch: "\"12\""]) == .ifMatch(Timestamp(12)))
    #expect(condition([.ifNoneMatch: "*"]) == .ifNoneMatch)
    #expect(condition([.ifMatch: "\"no version of ours\""]) == .ifMatch(.zero))
    #expect(condition([.ifMatch: "\"012\""]) == .ifMatch(.zero))
    for wrong in ["12", "\"12", "*", "W/\"12\"", "\"1\", \"2\""] {
      #expect(errorCode(.delete, "/v1/tables/t/rows/a", [.ifMatch: wrong]) == .invalidArgument, "\(wrong)")
    }
    #expect(errorCode(.delete, "/v1/tables/t/rows/a", [.ifMatch: "\"1\"", .ifNoneMatch: "*"]) == .invalidArgument)
    #expect(errorCode(.put, "/v1/tables/t/rows/a", [.ifNoneMatch: "\"1\""]) == .invalidArgument)
    #expect(errorCode(.get, "/v1/tables/t/rows/a", [.ifMatch: "\"1\""]) == .invalidArgument)
  }

  @Test func aDeadlineIsBetweenOneMillisecondAndTwoMinutes() {
    func milliseconds(_ text: String?) -> UInt64? {
      withRequest(.get, "/", text.map { [.fsTimeout: $0] } ?? [:]) { Router.timeoutMilliseconds($0) }
    }
    #expect(milliseconds(nil) == 10_000)
    #expect(milliseconds("1") == 1)
    #expect(milliseconds("120000") == 120_000)
    for wrong in ["0", "120001", "", "-1", "1.5", "ten", "99999999999999999999"] {
      #expect(errorCode(.get, "/v1/tables", [.fsTimeout: wrong]) == .invalidArgument, "\(wrong)")
    }
  }

  @Test func rowReadsCanUseASnapshot() {
    let past: [KnownHeader: String] = [.fsRead: "snapshot=12"]
    let get = Operation.get(path("t", "a"), columns: nil)
    #expect(route(.get, "/v1/tables/t/rows/a", past) == .operation(.snapshot(Timestamp(12), get)))
    #expect(
      route(.get, "/v1/tables/t/rows", past) == .operation(.snapshot(Timestamp(12), .scan(ScanQuery(table: "t")))))
    #expect(
      route(.get, "/v1/tables/t/rows", [.fsRead: "snapshot=12", .accept: "application/x-ndjson"])
        == .stream(ScanQuery(table: "t"), rowsMax: nil, snapshot: Timestamp(12)))
    for number in ["", "0", "x", "1x", "-1", "18446744073709551615", "18446744073709551616"] {
      #expect(errorCode(.get, "/v1/tables/t/rows/a", [.fsRead: "snapshot=\(number)"]) == .invalidArgument, "\(number)")
    }
    #expect(errorCode(.put, "/v1/tables/t/rows/a", body: "{}", past) == .invalidArgument)
    #expect(errorCode(.delete, "/v1/tables/t/rows/a", past) == .invalidArgument)
  }

  @Test func rowReadsCanBeServedByFollowers() {
    let here: [KnownHeader: String] = [.fsRead: "follower"]
    let get = Operation.get(path("t", "a"), columns: nil)
    #expect(route(.get, "/v1/tables/t/rows/a", here) == .operation(.follower(get)))
    #expect(route(.get, "/v1/tables/t/rows", here) == .operation(.follower(.scan(ScanQuery(table: "t")))))
    #expect(
      errorCode(.get, "/v1/tables/t/rows", [.fsRead: "follower", .accept: "application/x-ndjson"]) == .invalidArgument)
    #expect(errorCode(.put, "/v1/tables/t/rows/a", body: "{}", here) == .invalidArgument)
  }

  @Test func diagnosticsIncludeKeysOnlyOnRequestAndProfilesAreBounded() {
    #expect(route(.get, "/v1/diagnostics") == .diagnostics(DiagnosticsQuery()))
    #expect(route(.get, "/v1/diagnostics?keys=true") == .diagnostics(DiagnosticsQuery(includesKeys: true)))
    #expect(route(.get, "/v1/diagnostics?details=true") == .diagnostics(DiagnosticsQuery(includesDetails: true)))
    #expect(route(.post, "/v1/profile") == .profile(seconds: 10))
    for query in ["seconds=0", "seconds=61", "seconds=x", "keys=true"] {
      #expect(errorCode(.post, "/v1/profile?" + query) == .invalidArgument, "\(query)")
    }
    #expect(errorCode(.get, "/v1/profile") == .methodNotAllowed)
  }

  @Test func delayAndClockFaultsAreParsed() {
    #expect(
      route(.put, "/v1/faults", body: #"{"disk_delay":"100ms"}"#) == .faults(FaultChange(diskDelay: .milliseconds(100)))
    )
    #expect(route(.put, "/v1/faults", body: #"{"clock_ahead":"-90s"}"#) == .faults(FaultChange(clockAhead: -90)))
    for body in [
      "{}", #"{"disk_delay":"1s"}"#, #"{"disk_delay":"60001ms"}"#, #"{"disk_delay":"ms"}"#, #"{"clock_ahead":"1h"}"#,
    ] {
      #expect(errorCode(.put, "/v1/faults", body: body) == .invalidArgument, "\(body)")
    }
    #expect(errorCode(.get, "/v1/faults") == .methodNotAllowed)
  }

  @Test func diskAndNetworkFaultsAreParsed() {
    #expect(route(.put, "/v1/faults", body: #"{"disk_error":"on"}"#) == .faults(FaultChange(isDiskBroken: true)))
    let both = FaultChange(isDiskFull: false, networkDelay: .milliseconds(50))
    #expect(route(.put, "/v1/faults", body: #"{"disk_full":"off","network_delay":"50ms"}"#) == .faults(both))
    for body in [#"{"disk_error":"yes"}"#, #"{"disk_full":""}"#, #"{"network_delay":"60001ms"}"#] {
      #expect(errorCode(.put, "/v1/faults", body: body) == .invalidArgument, "\(body)")
    }
  }

  @Test func dropFromTakesNodeNames() {
    let order = FaultChange(dropFrom: [NodeID(2), NodeID(3)])
    #expect(route(.put, "/v1/faults", body: #"{"drop_from":"n2,n3"}"#) == .faults(order))
    #expect(route(.put, "/v1/faults", body: #"{"drop_from":""}"#) == .faults(FaultChange(dropFrom: [])))
    #expect(errorCode(.put, "/v1/faults", body: #"{"drop_from":"n2,all"}"#) == .invalidArgument)
  }

  @Test func anIdempotencyKeyAppliesOnlyToRowWrites() {
    let key = IdempotencyKey(user: "", key: Array("x".utf8), sequence: 7)
    #expect(
      route(.post, "/v1/batch", [.idempotencyKey: "x", .fsSequence: "7"])
        == .operation(.idempotent(key, .batch(body: []))))
    let wrong: [[KnownHeader: String]] = [
      [.idempotencyKey: ""], [.idempotencyKey: "a b"], [.idempotencyKey: String(repeating: "x", count: 65)],
      [.fsSequence: "1"],
      [.idempotencyKey: "x", .fsSequence: "0"], [.idempotencyKey: "x", .fsSequence: "-1"],
    ]
    for headers in wrong { #expect(errorCode(.post, "/v1/batch", headers) == .invalidArgument, "\(headers)") }
    #expect(errorCode(.post, "/v1/tables", [.idempotencyKey: "x"]) == .invalidArgument)
  }

  @Test func unimplementedFeaturesAreUnsupportedAndUnknownOnesInvalid() {
    #expect(errorCode(.get, "/v1/tables", [.fsRead: "follower"]) == .invalidArgument)
    #expect(errorCode(.get, "/v1/tables", [.fsRead: "snapshot=12"]) == .invalidArgument)
    #expect(errorCode(.get, "/v1/tables", [.fsRead: "dirty"]) == .invalidArgument)
    #expect(errorCode(.get, "/v1/tables", [.fsRead: "linearizable"]) == nil)
    #expect(errorCode(.get, "/v1/tables", [.fsRoute: "direct"]) == nil)
    #expect(errorCode(.get, "/v1/tables", [.fsRoute: "any"]) == .invalidArgument)
    #expect(route(.get, "/v1/shards?watch=true&table=t") == .watchShards(table: "t"))
    #expect(errorCode(.get, "/v1/shards?watch=1") == .invalidArgument)
    #expect(errorCode(.get, "/v1/tables", unknown: "fs-nonsense") == .invalidArgument)
    #expect(route(.patch, "/v1/tables/t", body: "{}") == .operation(.alterTable("t", body: Array("{}".utf8))))
    #expect(errorCode(.get, "/v1/sql") == .methodNotAllowed)
  }

  @Test func onlyRowCallsJoinATransactionAndOnlyReadsTakeALock() throws {
    let (text, row) = (String(repeating: "0a", count: 16), "/v1/tables/t/rows/a")
    let id = try #require(TransactionID(text: text.utf8))
    let locking: [KnownHeader: String] = [.fsTransaction: text, .fsLock: "share"]
    let call = TransactionCall(user: "", .on(id, .execute(.get(path("t", "a"), columns: nil), lock: .share)))
    #expect(route(.get, row, locking) == .operation(.transaction(call)))
    #expect(errorCode(.delete, row, locking) == .invalidArgument)
    #expect(errorCode(.delete, row, [.fsTransaction: text]) == nil)
    #expect(errorCode(.delete, row, [.fsTransaction: text, .idempotencyKey: "x"]) == .invalidArgument)
    #expect(errorCode(.get, row, [.fsLock: "share"]) == .invalidArgument)
    #expect(errorCode(.get, row, [.fsTransaction: "1"]) == .transactionNotFound)
    #expect(errorCode(.get, "/v1/tables", [.fsTransaction: text]) == .invalidArgument)
    #expect(errorCode(.get, "/v1/transactions") == nil)
    #expect(errorCode(.get, "/v1/transactions/\(text)/commit") == .methodNotAllowed)
  }

  @Test func unknownPathsAndMethodsAreRejected() {
    for path in [
      "/v1", "/v1/", "/v1/nothing", "/v2/tables", "*", "/v1/tables/t/columns", "/v1/tables/t/rows/a/b/c/d",
    ] {
      #expect(errorCode(.get, path) == .notFound, "\(path)")
    }
    guard case .rejected(let problem, let allow) = route(.post, "/v1/tables/t/rows/a", body: "{}") else {
      Issue.record("POST of a row should be rejected")
      return
    }
    #expect(problem.code == .methodNotAllowed)
    #expect(allow == "GET, HEAD, PUT, PATCH, DELETE")
    #expect(errorCode(.get, "/v1/batch") == .methodNotAllowed)
    #expect(errorCode(.put, "/v1/tables") == .methodNotAllowed)
    #expect(errorCode(.post, "/healthz") == .methodNotAllowed)
    #expect(errorCode(.options, "/v1/cluster") == .methodNotAllowed)
  }

  @Test func bodiesMustBeJSONOrHaveNoContentType() {
    #expect(errorCode(.put, "/v1/tables/t/rows/a", [.contentType: "application/json; charset=utf-8"]) == nil)
    #expect(errorCode(.put, "/v1/tables/t/rows/a", [.contentType: "Application/JSON"]) == nil)
    #expect(errorCode(.put, "/v1/tables/t/rows/a", [.contentType: "application/x-www-form-urlencoded"]) == nil)
    #expect(errorCode(.put, "/v1/tables/t/rows/a", [.contentType: "text/plain"]) == .unsupportedType)
    #expect(errorCode(.put, "/v1/tables/t/rows/a", [.contentType: "application/json5"]) == .unsupportedType)
    #expect(errorCode(.post, "/v1/batch", [.contentType: "application/x-www-form-urlencode"]) == .unsupportedType)
    #expect(errorCode(.get, "/v1/tables/t/rows/a", [:]) == nil)
    #expect(errorCode(.get, "/v1/tables/t/rows/a") == nil)
    #expect(errorCode(.delete, "/v1/tables/t?confirm=t", body: "{}") == .invalidArgument)
  }

  @Test func probesNeedNoVersionInTheirPath() {
    #expect(route(.get, "/healthz") == .probe(.alive))
    #expect(route(.head, "/readyz") == .probe(.ready))
    #expect(route(.get, "/metrics?format=text") == .probe(.metrics))
    #expect(route(.get, "/") == .probe(.root))
  }

  @Test func administrationTakesSmallObjectsOfStrings() {
    let revoked = route(.post, "/v1/revocations", body: " {\"kind\":\"token\", \"serial\":\"ab\\\"1\"} ")
    #expect(revoked == .operation(.revoke(kind: .token, serial: "ab\"1")))
    #expect(errorCode(.post, "/v1/revocations", body: "{\"kind\":\"user\",\"serial\":\"1\"}") == .invalidArgument)
    #expect(errorCode(.post, "/v1/revocations", body: "{\"kind\":\"token\"}") == .invalidArgument)
    #expect(errorCode(.post, "/v1/revocations", body: "{\"kind\":\"token\",\"kind\":\"token\"}") == .invalidArgument)
    for wrong in [
      "", "{", "[]", "{\"kind\"}", "{\"kind\":1}", "{\"kind\":\"token\"} x", "{\"kind\":\"token",
      "{\"kind\":\"\u{1}\"}",
    ] {
      #expect(errorCode(.post, "/v1/revocations", body: wrong) == .invalidJSON, "\(wrong)")
    }
    let led = route(.post, "/v1/shards/1/leader", body: "{\"to\":\"n2\"}")
    #expect(led == .operation(.transferLeadership(ShardID(1), to: NodeID(2))))
    #expect(errorCode(.post, "/v1/shards/0/leader", body: "{\"to\":\"n2\"}") == .notFound)
    #expect(route(.get, "/v1/shards") == .operation(.listShards(table: nil)))
    #expect(route(.get, "/v1/shards?table=t") == .operation(.listShards(table: "t")))
    #expect(errorCode(.get, "/v1/shards?name=t") == .invalidArgument)
    #expect(errorCode(.post, "/v1/shards/1/leader", body: "{\"to\":\"two\"}") == .invalidArgument)
  }

  @Test func membersAreChangedByName() {
    let put = route(.put, "/v1/nodes/n4", body: "{\"address\":\"h:1\",\"incarnation\":\"00000000000000ff\"}")
    #expect(put == .operation(.setNode(NodeRecord(node: NodeID(4), incarnation: Incarnation(255), address: "h:1"))))
    #expect(route(.delete, "/v1/nodes/n4") == .operation(.removeNode(NodeID(4))))
    #expect(errorCode(.delete, "/v1/nodes/four") == .invalidArgument)
    #expect(errorCode(.post, "/v1/nodes/n4") == .methodNotAllowed)
    #expect(errorCode(.put, "/v1/nodes/n4", body: "{\"address\":\"h:1\",\"incarnation\":\"ff\"}") == .invalidArgument)
    #expect(errorCode(.put, "/v1/nodes/n4", body: "{\"incarnation\":\"00000000000000ff\"}") == .invalidArgument)
    let both = route(.post, "/v1/members", body: "{\"add\":\"n4,n5\",\"remove\":\"n3\"}")
    #expect(both == .operation(.changeMembers(.nodes(add: [NodeID(4), NodeID(5)], remove: [NodeID(3)]))))
    for wrong in ["{}", "{\"add\":\"\"}", "{\"add\":\"n4,n4\"}", "{\"remove\":\"n\"}", "{\"drop\":\"n1\"}"] {
      #expect(errorCode(.post, "/v1/members", body: wrong) == .invalidArgument, "\(wrong)")
    }
    #expect(errorCode(.get, "/v1/members") == .methodNotAllowed)
    #expect(route(.delete, "/v1/members/change") == .operation(.changeMembers(.cancel)))
    #expect(errorCode(.post, "/v1/members/change", body: "{}") == .methodNotAllowed)
    #expect(errorCode(.get, "/v1/members/other") == .notFound)
  }

  @Test func anyBytesAreRoutedSomewhere() {
    var random = SeededRandom(seed: 7)
    let alphabet = Array("/v1tablesrows%?&=+,{}\"\\ \u{0}é~".utf8)
    for _ in 0..<20_000 {
      let count = Int(random.below(40))
      let target = String(
        decoding: (0..<count).map { _ in alphabet[Int(random.below(UInt64(alphabet.count)))] }, as: UTF8.self)
      _ = route([.get, .put, .post, .delete][Int(random.below(4))], "/v1/tables/" + target, body: target)
      _ = route(.post, "/v1/revocations", body: "{" + target)
    }
  }
}
