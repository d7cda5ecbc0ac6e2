import FSPGWire
import FSPrimitives
import FSSQLTypes
import Testing

@testable import TestSQL

@Suite struct ProtocolTests {
  private let node = MemoryNode()

  @Test func aPortalReturnsItsRowsInParts() {
    let responses = node.texts(
      .parse("select generate_series(1, $1)"), .bind([Array("3".utf8)]), Message("D", .string("P")), .execute(rows: 2),
      .execute(rows: 2), .sync)
    #expect(responses == [["1", "2", "T", "1", "2", "s", "3", "SELECT 1"]])
  }

  @Test func anErrorSkipsToSyncAndRollsBackThePipeline() {
    node.run("create table t (k integer primary key)")
    let insert = Message.bind([Array("1".utf8)], statement: "s")
    let responses = node.texts(
      .parse("insert into t values ($1)", name: "s"), insert, .execute(), insert, .execute(), .parse("select"), .sync,
      insert, .execute(), .sync)
    #expect(responses == [["1", "2", "INSERT 0 1", "2", "ERROR 23505"], ["2", "INSERT 0 1"]])
  }

  @Test func parameterTypesAreInferred() {
    node.run("create table t (k bigint primary key, tags text[])")
    let response = node.exchange([
      .parse("select $3 from t where k = $1 and tags && $2 limit $4"), Message("D", .string("S")), .sync,
    ])[0]
    #expect(response[1].body == .int16(4) + [20, 1009, 25, 20].flatMap([UInt8].int32))
  }

  @Test func aStatementWhoseResultTypeHasChangedIsRejected() {
    let responses = node.texts(
      .query("create table t (a integer)"), .parse("select * from t", name: "s"), .sync,
      .query("drop table t; create table t (a text)"),
      .bind(statement: "s"), .execute(), .sync)
    #expect(responses.last?.last == "ERROR 0A000")
  }

  @Test(arguments: [
    ("boolean", "t"), ("smallint", "-2"), ("bigint", "7"), ("real", "0.1"), ("float8", "-1e+300"),
    ("numeric", "-12345.678900"),
    ("numeric", "Infinity"), ("char(3)", "ab "), ("bytea", "\\x00ff"), ("date", "0044-03-15 BC"), ("time", "24:00:00"),
    ("timestamptz", "infinity"), ("interval", "1 mon -2 days +00:00:03"),
    ("uuid", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"), ("json", "[ 1 ]"),
    ("jsonb", "{\"a\": 1.0}"), ("text[]", "{a,NULL}"), ("integer[]", "{}"),
  ])
  func aValueSurvivesItsBinaryForm(type: String, text: String) {
    let binary = node.exchange([.parse("select '\(text)'::\(type)"), .bind(isBinary: true), .execute(), .sync])[0][2]
      .values
    let response = node.texts(
      .parse("select format('%s', $1::\(type))"), .bind(binary, isBinary: true), .execute(), .sync)
    #expect(response == [["1", "2", text, "SELECT 1"]])
  }

  @Test(arguments: [
    "", "(format csv, header, null 'none')", "(format csv, delimiter ';', quote '''', force_null (v))",
    "(format binary)",
  ])
  func copyReadsWhatItWrote(options: String) {
    node.run("create table a (k integer, v text); create table b (k integer, v text)")
    node.run("insert into a values (1, e'x\\t\"''y\\n,;\\\\'), (2, null), (3, '\\.'), (null, 'z')")
    let written = options.replacing(", force_null (v)", with: "")
    let data = node.exchange([.query("copy a to stdout \(written)")])[0].filter { $0.type == "d" }.flatMap(\.body)
    // A chunk can end anywhere.
    let response = node.exchange(
      [.query("copy b from stdin \(options)")] + data.map { Message("d", [$0]) } + [.copyDone])
    #expect(response[0].map(\.text) == ["G", "COPY 4"])
    #expect(node.run("table b") == node.run("table a"))
  }

  @Test func aFailedCopyStoresNothing() {
    node.run("create table t (k integer primary key)")
    let copy = Message.query("copy t from stdin")
    let responses = node.texts(
      copy, .copyData("1\nx\n"), .copyDone, copy, .copyData("1\t2\n"), .copyDone, copy, .copyData("1\n"),
      Message("f", .string("no")))
    #expect(responses.map(\.last) == ["ERROR 22P02", "ERROR 22P04", "ERROR 57014"])
    #expect(node.run("table t").isEmpty)
  }

  @Test func aSessionThatEndsRollsBack() {
    node.run("create table t (k integer)")
    node.run(["begin", "insert into t values (1)"])
    #expect(node.run("table t").isEmpty)
  }

  @Test func damagedMessagesEndInErrors() {
    node.run("create table t (k integer primary key, v numeric[])")
    let valid = [
      Message.parse("insert into t values ($1, array[1.5]) on conflict (k) do update set v = null returning *"),
      .bind([.int32(1)], isBinary: true), Message("D", .string("P")), .execute(rows: 1), Message("C", .string("S")),
      .sync,
      .query("copy t from stdin csv"), .copyData("2,\"{1,2}\"\n"), .copyDone,
    ].flatMap(\.bytes)
    var random = SeededRandom(seed: 1)
    for _ in 0..<500 {
      var input = valid
      input[Int(random.below(UInt64(input.count)))] = UInt8(truncatingIfNeeded: random.next())
      #expect(!node.exchange(bytes: input).joined().contains { $0.type == "E" && $0.text.hasPrefix("ERROR XX") })
    }
    #expect(node.engine.reservedBytes == 0)
  }

  @Test func theHandshakeReadsOptionsAndThePassword() throws {
    var handshake = Handshake()
    let parameters = ["user", "u", "options", "-c a=b\\ c --d-e=f", ""].flatMap([UInt8].string)
    handshake.receive(
      .int32(8 + parameters.count) + .int32(3 << 16) + parameters + Message("p", .string("secret")).bytes)
    guard case .started(let request)? = try handshake.nextEvent(),
      case .password(let password, _)? = try handshake.nextEvent()
    else {
      return #expect(Bool(false))
    }
    #expect(request.parameters.map { "\($0)=\($1)" } == ["a=b c", "d_e=f"])
    #expect(password == Array("secret".utf8))
  }
}
