import FSAPI
import FSNode
import FSSQL

/// A call of the row API on the leader, from request to reply. Each call has a path `typed-NAME` on typed storage and a path
/// `kv-NAME` on key-value storage, whose ratio judge.py limits. HTTP and the followers cost the same for both, and are not counted.
final class FormatPath: HotPath {
  let units = 1
  private let connection = Fixture.sqlConnection
  private let isKeyValue: Bool
  private let call: (Int) -> Operation
  private var number = 0

  static var entries: [PathEntry] {
    let calls: [(name: String, table: SampleTable, operations: Int, make: (SampleTable, Int) -> Operation)] = [
      ("patch", .narrow, 100, { .patch($0.path($1), body: Array($0.patch($1).utf8), .none) }),
      ("batch", .narrow, 8, { $0.batch(from: $1, kinds: Array(repeating: "put", count: 100)) }),
      ("mixed", .narrow, 40, { $0.batch(from: $1, kinds: ["check", "patch", "delete", "put"]) }),
      ("patches", .narrow, 8, { $0.batch(from: $1, kinds: Array(repeating: "patch", count: 100)) }),
      ("scan", .narrow, 20, { $0.scan(from: $1, limit: 100) }),
      ("scan-10", .narrow, 40, { $0.scan(from: $1, limit: 10, columns: "amount,id") }),
      ("wide-batch", .wide, 8, { $0.batch(from: $1, kinds: Array(repeating: "put", count: 100)) }),
      ("wide-scan", .wide, 20, { $0.scan(from: $1, limit: 100) }),
    ]
    return calls.flatMap { call in
      [false, true].map { isKeyValue in
        PathEntry(
          name: (isKeyValue ? "kv-" : "typed-") + call.name, unit: "request", warmUp: 4, operations: call.operations,
          fixture: .sql
        ) { FormatPath(call.table, isKeyValue: isKeyValue) { call.make(call.table, $0) } }
      }
    }
  }

  /// - Parameter call: Returns the call that starts at a row.
  private init(_ table: SampleTable, isKeyValue: Bool, call: @escaping (Int) -> Operation) {
    self.isKeyValue = isKeyValue
    self.call = call
    if isKeyValue {
      connection.query(table.statement)
    } else {
      expect(connection.call(.createTable(body: Array(table.description.utf8))).problem == nil, "the table is created")
    }
    connection.settle()
    let rows = table.batch(from: 0, kinds: Array(repeating: "put", count: 200))
    expect(connection.call(rows).problem == nil, "the rows are written")
    connection.settle()
    if isKeyValue { connection.prepareDirectCalls(with: .get(table.path(0), columns: nil)) }
  }

  func operate(_ count: Meter) {
    let operation = call(number * 37 % 100)
    number += 1
    let reply = isKeyValue ? serveDirectly(operation, count) : execute(operation, count)
    expect(reply.problem == nil, "the call succeeds: \(reply.problem?.detail ?? "")")
    connection.settle()
  }

  private func serveDirectly(_ operation: Operation, _ count: Meter) -> Reply {
    let trio = connection.trio
    let leader = trio.leader
    var outcome = DirectTableService.Outcome.declined
    count { outcome = connection.offer(operation) }
    switch outcome {
    case .declined, .locked: fatalError("the call is not served directly")
    case .replied(let reply):
      count { leader.turn([], trio.nextTime()) }
      return reply
    case .rewritten(let write):
      let executed = execute(.scoped(.storage, .write(write.batch)), count)
      var result = DirectWrite.Result.declined
      count { result = write.finish(operation, with: executed) }
      guard case .replied(let reply) = result else { fatalError("the batch has failed: \(executed)") }
      return reply
    }
  }

  /// Counts the leader's turns until it replies.
  private func execute(_ operation: Operation, _ count: Meter) -> Reply {
    let trio = connection.trio
    let leader = trio.leader
    var events = [trio.request(operation)]
    while leader.effects.replies.isEmpty {
      expect(!events.isEmpty, "the request makes progress")
      for event in events { count { leader.turn([event], trio.nextTime()) } }
      events = leader.takeCompletions()
      for (follower, payload) in leader.takeSends() {
        events += trio.acknowledge(payload, by: follower).map { .received(from: follower, payload: $0.payload) }
      }
    }
    leader.turn(events, trio.nextTime())
    return leader.effects.replies.removeLast().1
  }
}

/// A table that both interfaces can create.
private enum SampleTable {
  /// It has the columns of `Items`.
  case narrow
  /// It has an integer key, a default, and a column of each other type.
  case wide

  private var columns: [(name: String, type: String, sqlType: String)] {
    switch self {
    case .narrow:
      [
        ("id", "text", "text"), ("name", "text", "text"), ("amount", "int64", "bigint"),
        ("changed", "timestamp", "timestamptz"), ("note", "text", "text"),
      ]
    case .wide:
      [
        ("id", "int64", "integer"), ("name", "text", "varchar(40)"), ("amount", "int64", "smallint default 7"),
        ("sold", "bool", "boolean"), ("weight", "float64", "float8"), ("price", "decimal", "numeric(12, 2)"),
        ("maker", "uuid", "uuid"), ("made", "text", "date"), ("code", "bytes", "bytea"), ("details", "json", "jsonb"),
      ]
    }
  }

  var statement: String {
    "create table samples (\(columns.map { "\($0.name) \($0.sqlType), " }.joined()) primary key (id))"
  }

  var description: String {
    let list = columns.map { #"{"name":"\#($0.name)","type":"\#($0.type)","nullable":\#($0.name != "id")}"# }
    return #"{"name":"samples","columns":[\#(list.joined(separator: ","))],"primary_key":["id"]}"#
  }

  private func key(_ number: Int) -> String { (self == .narrow ? "item-" : "") + "\(100_000 + number)" }
  func path(_ number: Int) -> RowPath { RowPath(table: "samples", key: Array(key(number).utf8)) }
  func patch(_ number: Int) -> String { #"{"amount":\#(number)}"# }

  private func row(_ number: Int) -> String {
    guard self == .wide else { return Items.row(number) }
    return """
      {"name":"Chair number \(number)","sold":true,"weight":\(number).25,"price":"\(number).9",\
      "maker":"5a1d7c0e-9b3f-4268-8d04-c6f1a2e37b90","made":"2026-03-01","code":"AAECAwQFBgc=",\
      "details":{"colour":"dark red","legs":4,"rooms":["kitchen","hall"]}}
      """
  }

  /// Each operation has the next row, except that a deleted row is used again.
  func batch(from first: Int, kinds: [String]) -> Operation {
    var number = first
    let operations = kinds.map { kind in
      let key = self == .narrow ? "\"\(key(number))\"" : key(number)
      let member = kind == "put" ? ",\"row\":\(row(number))" : kind == "patch" ? ",\"row\":\(patch(number))" : ""
      if kind != "delete" { number += 1 }
      return #"{"op":"\#(kind)","table":"samples","key":\#(key)\#(member)}"#
    }
    return .batch(body: Array(#"{"operations":[\#(operations.joined(separator: ","))]}"#.utf8))
  }

  func scan(from first: Int, limit: Int, columns: String? = nil) -> Operation {
    var query = ScanQuery(table: "samples")
    query.start = path(first).key
    query.limit = Array("\(limit)".utf8)
    query.columns = columns.map { Array($0.utf8) }
    return .scan(query)
  }
}
