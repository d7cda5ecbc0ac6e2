import FSCPgQuery
import FSSQLSyntax
import FSSQLTypes
import Testing

/// The library has the grammar of PostgreSQL 17, and FileStore the dialect of 15. Scripts/newer-keywords.sql runs what 15 accepts.
@Suite struct GrammarVersionTests {
  private func failure(_ text: String) -> SQLError? {
    #expect(throws: SQLError.self, "\(text.prefix(200))") { _ = try Parser.parse(Array(text.utf8)) }
  }

  private static let newerSyntax = """
    select 0x1F
    select -0o17
    select 0B1
    select 0xFFFFFFFFFF
    select 1_000
    select 1.e1_0
    select * from (select 1)
    select * from t, lateral (values (1))
    create view v as select xmlconcat(a) from (select 1)
    select now() at local
    select a is not json object
    select json('1' with unique keys)
    select json_object('a': 1)
    select json_objectagg(a value b)
    select json_array(1 null on null)
    select json_array(select 1)
    select json_arrayagg(a returning jsonb)
    select json_serialize(a returning text)
    select json_value(a, '$' returning int)
    select * from json_table('1', '$' columns (a int))
    select xmlserialize(content a as text indent)
    select xmlserialize(content a as text no indent)
    merge into t using s on true when matched then delete returning merge_action()
    merge into t using s on true when not matched by source then delete
    merge into t using s on true when not matched by target then do nothing
    create table t (a text storage plain)
    alter table t alter a set storage default
    alter table t alter a set statistics default
    alter table t alter a set expression as (1)
    alter table t set access method default
    alter domain d add not null
    alter type e set (send)
    alter operator + (int, int) set (restrict)
    create statistics on a, b from t
    alter statistics s set statistics default
    grant a to b with admin true
    grant a to b with admin false
    grant a to b with admin option, set false
    revoke inherit option for a from b
    grant maintain on t to a
    alter default privileges grant maintain on tables to a
    copy t from stdin csv force null *
    copy t from stdin csv force not null *
    copy t from stdin (null default)
    reindex database
    cluster (verbose)
    vacuum (process_main false)
    """

  @Test func newerSyntaxIsFoundAnywhereInAText() throws {
    for statement in Self.newerSyntax.split(separator: "\n") {
      #expect(try Parser.outline(of: Array("select 1; \(statement)".utf8)).newerSyntax != nil, "\(statement)")
    }
  }

  @Test func aVerticalTabIsNotWhiteSpace() {
    #expect(failure("select\u{B}1")?.state == .featureNotSupported)
    #expect(failure("select E'a'\u{B}\n'\\''")?.state == .featureNotSupported)
  }

  @Test func similarOlderSyntaxParses() throws {
    let text = """
      select '0x1F \u{B}', a1_0, a$1b /* 1_0 \u{B} */, timezone(a), a at time zone 'UTC';
      grant a to b with admin option; revoke admin option for a from b; cluster verbose; reindex database d;
      copy t from stdin (null 'default', force_null *); copy t to stdout csv force quote *;
      alter operator + (int, int) set (restrict = none)
      """
    #expect(try Parser.parse(Array(text.utf8)).count == 8)
    #expect(try Parser.outline(of: Array(text.utf8)).newerSyntax == nil)
  }

  @Test func errorsShowMaskedWordsAsWritten() {
    let error = failure("select 'é'::json a System_User")
    #expect(error?.message == "syntax error at or near \"System_User\"")
    #expect(error?.location == 20)
    #expect(failure("create role a JSON")?.message == "unrecognized role option \"json\"")
  }

  @Test func aLongStringSurvivesMasking() throws {
    let long = String(repeating: "json", count: LongStrings.bytesMin)
    guard case .cast(let operand, let type) = try Parser.expression(text: "'\(long)'::JSON").kind,
      case .string(let bytes) = operand.kind
    else { throw SQLError(.internalError, "expected the cast of a string") }
    #expect(bytes == Array(long.utf8))
    #expect(type.name.description == "json")
  }

  /// If this fails, compare `pg_query.pb-c.h` and PostgreSQL's `gram.y` and `scan.l` with those of 17-6.1.0. Convert or reject each
  /// new field, constant and keyword before you record the new values.
  @Test func theLibraryHasOnlyKnownFieldsAndConstants() {
    var names: [String] = []
    var seen: Set<UnsafeRawPointer> = []
    var pending = [pg_query__parse_result__descriptor, pg_query__scan_result__descriptor]
    while let message = pending.popLast() {
      for field in UnsafeBufferPointer(start: message.fields, count: Int(message.n_fields)) {
        names.append("\(String(cString: message.name)).\(String(cString: field.name)) \(field.type.rawValue)")
        guard let type = field.descriptor, seen.insert(type).inserted else { continue }
        guard field.type == PROTOBUF_C_TYPE_ENUM else {
          pending.append(type.load(as: ProtobufCMessageDescriptor.self))
          continue
        }
        let constants = type.load(as: ProtobufCEnumDescriptor.self)
        for constant in UnsafeBufferPointer(start: constants.values, count: Int(constants.n_values)) {
          names.append("\(String(cString: constant.c_name)) \(constant.value)")
        }
      }
    }
    var digest: UInt32 = 0
    for byte in names.sorted().joined(separator: "\n").utf8 { digest = digest &* 31 &+ UInt32(byte) }
    #expect(names.count == 2_698)
    #expect(digest == 734_684_165)
  }
}
