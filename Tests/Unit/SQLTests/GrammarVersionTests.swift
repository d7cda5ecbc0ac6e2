import FSCPgQuery
import FSSQLSyntax
import FSSQLTypes
import Testing

/// The library has the grammar of PostgreSQL 17, and FileStore the dialect of 15. Scripts/newer-keywords.sql runs what 15 accepts.
@Suite struct GrammarVersionTests {
  private func failure(_ text: String) -> SQLError? {
    #expect(throws: SQLError.self, "\(text.prefix(200))") { _ = try Parser.parse(Array(text.utf8)) }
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
