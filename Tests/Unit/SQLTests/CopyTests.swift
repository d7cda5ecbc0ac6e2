// The formats of COPY. The expected results are those of PostgreSQL 15.

import Testing

@testable import TestSQL

@Suite struct CopyTests {
  struct Case {
    let options: String
    /// Each character stands for one byte.
    let data: String
    /// The rows in the text format, or the error's code, message and context.
    let expected: String

    init(_ options: String, _ data: String, _ expected: String) {
      self.options = options
      self.data = data
      self.expected = expected
    }
  }

  private static let header = "PGCOPY\n\u{FF}\r\n\0\0\0\0\0\0\0\0\0"
  private static let row = "\0\u{2}\0\0\0\u{4}\0\0\0\u{1}\0\0\0\u{1}a"

  private static let cases: [Case] = [
    Case("", "1\ta\n\\.", "22P04 end-of-copy marker corrupt @ COPY t, line 2"),
    Case("", "1\ta\n\\.\nx", "1\ta\n"),
    Case("", "1\ta\\.\n2\tb\n", "1\ta\n"),
    Case("", "1\ta\\.b\n", "22P04 end-of-copy marker corrupt @ COPY t, line 1"),
    Case("", "1\ta\r\n2\tb\n", "22P04 literal newline found in data @ COPY t, line 2"),
    Case("", "1\ta\n2\tb\r\n", "22P04 literal carriage return found in data @ COPY t, line 2"),
    Case("", "1\ta\r2\tb\r", "1\ta\n2\tb\n"),
    Case("", "1\ta\r\n2\tb\r\n\\.\r\n", "1\ta\n2\tb\n"),
    Case("", "1\ta\\", "1\ta\n"),
    Case("", "1\ta\\\nb\n2\n", "22P04 missing data for column \"v\" @ COPY t, line 2: \"2\""),
    Case("", "1\t\\101\\x42\\t\n2\t\\xg\\\t\n3\t\\N\n4\t\\\\N", "1\tAB\\t\n2\txg\\t\n3\t\\N\n4\t\\\\N\n"),
    Case(
      "", "1\ta\n13\tb\n1\tc\n",
      "23514 new row for relation \"t\" violates check constraint \"t_k_check\" @ COPY t, line 2: \"13\tb\""),
    Case(
      "", "1\tabcd\nx\tb\n", "22001 value too long for type character varying(3) @ COPY t, line 1, column v: \"abcd\""),
    Case("", "1\tab   \n", "1\tab \n"),
    Case("", "1\ta\tb\n", "22P04 extra data after last expected column @ COPY t, line 1: \"1\ta\tb\""),
    Case("", "x\n", "22P02 invalid input syntax for type integer: \"x\" @ COPY t, line 1, column k: \"x\""),
    Case("", "x\ta\tb\n", "22P04 extra data after last expected column @ COPY t, line 1: \"x\ta\tb\""),
    Case(
      "", "1\ta\n2\t\u{E2}(\u{A1}\n",
      "22021 invalid byte sequence for encoding \"UTF8\": 0xe2 0x28 0xa1 @ COPY t, line 2"),
    Case("", "1\t\\xff\n", "22021 invalid byte sequence for encoding \"UTF8\": 0xff @ COPY t, line 1: \"1\t\\xff\""),
    Case("", "1\t\0\n", "22021 invalid byte sequence for encoding \"UTF8\": 0x00 @ COPY t, line 1"),
    Case(
      "", "\\N\ta\n",
      "23502 null value in column \"k\" of relation \"t\" violates not-null constraint @ COPY t, line 1: \"\\N\ta\""),
    Case("", "1\ta\n\\.\r\n", "22P04 end-of-copy marker does not match previous newline style @ COPY t, line 2"),
    Case("csv", "1,a\n\\.", "22P02 invalid input syntax for type integer: \"\\.\" @ COPY t, line 2, column k: \"\\.\""),
    Case("csv", "1,a\n\\.\n2", "1\ta\n"),
    Case("csv", "1,\"a\nb\"\n2,\"\n\"\n3\n", "22P04 missing data for column \"v\" @ COPY t, line 4: \"3\""),
    Case("csv", "1,\"a", "22P04 unterminated CSV quoted field @ COPY t, line 1: \"1,\"a\""),
    Case("csv", "1,a\"b\"c\n2,\"\"\"\"\n3,\"\"\n4,\n", "1\tabc\n2\t\"\n3\t\n4\t\\N\n"),
    Case("csv", "1,a\n2,b\rc\n", "22P04 unquoted carriage return found in data @ COPY t, line 2"),
    Case("(format csv, escape '\\')", "1,\"\\\"\\\\\"\n2,\"\\a\"\n", "1\t\"\\\\\n2\t\\\\a\n"),
    Case("(null '\\1')", "1\t\\1\n2\t\\12\n", "1\t\\N\n2\t\\n\n"),
    Case("(null '\"')", "1\t\"\n2\t\"\"\n", "1\t\\N\n2\t\"\"\n"),
    Case("(format csv, null '\"')", "", "0A000 CSV quote character must not appear in the NULL specification"),
    Case("(delimiter 'a')", "", "22023 COPY delimiter cannot be \"a\""),
    Case("(format binary, null 'x')", "", "42601 cannot specify NULL in BINARY mode"),
    Case("(format csv, force_null (q))", "", "42703 column \"q\" of relation \"t\" does not exist"),
    Case("(format csv, header)", "x\n1,a\n", "1\ta\n"),
    Case("(format csv, header match)", "k,v\n1,a\n", "1\ta\n"),
    Case(
      "(format csv, header match)", "k,x\n",
      "22P04 column name mismatch in header line field 2: got \"x\", expected \"v\" @ COPY t, line 1: \"k,x\""),
    Case(
      "(format csv, header match)", "k\n",
      "22P04 wrong number of fields in header line: got 1, expected 2 @ COPY t, line 1: \"k\""),
    Case("binary", "", "22P04 COPY file signature not recognized"),
    Case("binary", "PGCOPY\n\u{FF}\r\n\0\0\u{1}\0\0", "22P04 invalid COPY file header (WITH OIDS)"),
    Case("binary", "PGCOPY\n\u{FF}\r\n\0\0\0\0\0\0\0\0\u{2}ab\0\u{2}\0\0\0\u{4}\0\0\0\u{1}\0\0\0\u{1}a", "1\ta\n"),
    Case("binary", header + row + "\u{FF}\u{FF}x", "22P04 received copy data after EOF marker @ COPY t, line 2"),
    Case(
      "binary", header + row + row, "23505 duplicate key value violates unique constraint \"t_pkey\" @ COPY t, line 2"),
    Case(
      "binary", header + "\0\u{2}\0\0\0\u{4}\0\0\0\u{1}\0\0\0\u{1}",
      "22P04 unexpected EOF in COPY data @ COPY t, line 1, column v"),
    Case("binary", header + "\0\u{1}", "22P04 row field count is 1, expected 2 @ COPY t, line 1"),
    Case("binary", header + "\0\u{2}\u{FF}\u{FF}\u{FF}\u{FE}", "22P04 invalid field size @ COPY t, line 1, column k"),
    Case(
      "binary", header + "\0\u{2}\0\0\0\u{4}\0\0\0\u{1}\0\0\0\u{4}abcd",
      "22001 value too long for type character varying(3) @ COPY t, line 1, column v"),
  ]

  private let node = MemoryNode()

  private func output(_ statement: String) -> String {
    node.exchange([.query(statement)])[0].filter { $0.type == "d" }.map(\.text).joined()
  }

  /// A Flush message between the bytes keeps the reader from joining them.
  @Test(arguments: [false, true])
  func inputIsReadAsPostgreSQLReadsIt(isByteByByte: Bool) {
    node.run("create table t (k integer primary key check (k <> 13), v varchar(3))")
    for example in Self.cases {
      let bytes = example.data.unicodeScalars.map { UInt8($0.value) }
      let data = isByteByByte ? bytes.flatMap { [Message("d", [$0]), Message("H")] } : [Message("d", bytes)]
      let response = node.exchange([.query("copy t from stdin \(example.options)")] + data + [.copyDone])[0]
      let rows = output("copy t to stdout")
      let error = response.last?.errorReport
      #expect((error ?? rows) == example.expected, "\(example.options) \(example.data.debugDescription)")
      #expect(error == nil || rows.isEmpty)
      node.run("delete from t")
    }
    #expect(node.engine.reservedBytes == 0)
  }

  @Test func outputIsEscapedOrQuotedWhereNecessary() {
    let query = #"copy (values (e'a\tb\\c\nd,"', ''), ('plain', null)) to stdout"#
    #expect(output(query) == "a\\tb\\\\c\\nd,\"\t\nplain\t\\N\n")
    #expect(output(query + " (format csv, header)") == "column1,column2\n\"a\tb\\c\nd,\"\"\",\"\"\nplain,\n")
    #expect(output(#"copy (values ('\.')) to stdout csv"#) == "\"\\.\"\n")
  }

  @Test func typedValuesAreEscapedOrQuotedToo() {
    let uuid = "0123abcd-4567-89ef-a0b1-c2d3e4f5a6b9"
    node.run(
      """
      create table t (k integer primary key, flag boolean, token uuid, note text, doc jsonb);
      insert into t select g, nullif(g % 3, 2) = 1, '\(uuid)', repeat('x', 40) || e'\\t', '{"a": "\\n"}' from generate_series(1, 2500) g
      """)
    let query = "copy (select flag, token, right(note, k % 40), doc from t order by k) to stdout"
    func lines(_ fields: (_ flag: String?, _ note: String) -> String) -> String {
      let all: [String] = (1...2_500).map { k in
        let length = k % 40
        return fields(["f", "t", nil][k % 3], length == 0 ? "" : String(repeating: "x", count: length - 1) + "\t")
          + "\n"
      }
      return all.joined()
    }
    let text = lines { #"\#($0 ?? #"\N"#)|\#(uuid)|\#($1.replacing("\t", with: #"\t"#))|{"a": "\\n"}"# }
    let csv = lines { #"\#($0 ?? ""),\#(uuid),\#($1.isEmpty ? "\"\"" : $1),"{""a"": ""\n""}""# }
    #expect(output(query + " (delimiter '|')") == text)
    #expect(output(query + " (format csv)") == csv)
  }

  @Test func aLongLineCanArriveInManyMessages() {
    node.run("create table t (k integer, v text)")
    let piece = [Message.copyData(String(repeating: "ab\\n", count: 10_000)), Message("H")]
    let data = [Message.copyData("1\t")] + repeatElement(piece, count: 40).joined() + [Message.copyData("\n2\tc\n")]
    #expect(node.exchange([.query("copy t from stdin")] + data + [.copyDone])[0].last?.text == "COPY 2")
    #expect(node.run("select k, v = repeat(e'ab\\n', 400000) from t") == ["1|t", "2|f"])
  }

  @Test func theFieldsOfALongLineAreDecodedInItsPlace() {
    node.run("create table t (a text, b text, c text check (c <> e'\\t'))")
    let long = String(repeating: "ab\\nab" + String(repeating: "c", count: 1_000), count: 530)
    let data = "\\N\t\(long)\tx\\ty\n\\\\N\t\\N\tz\\n\n"
    #expect(node.exchange([.query("copy t from stdin"), .copyData(data), .copyDone])[0].last?.text == "COPY 2")
    #expect(output("copy t to stdout") == data)
    let invalid = Message.copyData("a\\tb\t\(long)\t\\t\n")
    let error = node.exchange([.query("copy t from stdin"), invalid, .copyDone])[0].last
    #expect(error?.field("W")?.hasPrefix("COPY t, line 1: \"a\\tb\tab\\nab") == true)
  }

  @Test func aDefaultThatFailsNamesItsLine() {
    node.run("create sequence s maxvalue 2; create table t (a integer default nextval('s'), b integer)")
    let response = node.exchange([.query("copy t (b) from stdin"), .copyData("1\n2\n3\n4\n"), .copyDone])[0]
    #expect(response.last?.errorReport?.hasSuffix(#"@ COPY t, line 3: "3""#) == true)
  }

  @Test func aCopyIsListedWhileItRuns() {
    let query = "select command, type, relid, tuples_processed from pg_stat_progress_copy"
    #expect(output("copy (\(query)) to stdout") == "COPY TO\tPIPE\t0\t0\n")
    #expect(node.run(["copy (select 1) to stdout", query]).last == [])
  }
}

extension Message {
  /// The code, the message and the context of an error. Nil for any other message.
  var errorReport: String? {
    guard type == "E" else { return nil }
    return "\(field("C") ?? "") \(field("M") ?? "")" + (field("W").map { " @ " + $0 } ?? "")
  }

  /// Returns a field of an error.
  func field(_ code: Unicode.Scalar) -> String? {
    let found = body.split(separator: 0).first { $0.first == UInt8(ascii: code) }
    return found.map { String(decoding: $0.dropFirst(), as: UTF8.self) }
  }
}
