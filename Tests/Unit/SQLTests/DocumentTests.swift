// The binary form of `jsonb`. Scripts/documents.sql has the results of its functions, and Golden/documents-3.txt its stored bytes.

import FSEncoding
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables
import Testing

@testable import TestSQL

@Suite struct DocumentTests {
  private func decode(_ cell: [UInt8]) throws -> JSONB {
    try cell.withUnsafeBytes { try RowCodec.value($0, .jsonb).jsonb }
  }

  private func cell(_ text: String, _ format: DocumentFormat = .binary) throws -> [UInt8] {
    var cell: [UInt8] = []
    try RowCodec.append(.jsonb(JSONB(text: Array(text.utf8))), as: .jsonb, documents: format, to: &cell)
    return cell
  }

  @Test(arguments: [230..<260, 65_505..<65_540])
  func aDocumentSurvivesAtEachWidthOfOffsets(lengths: Range<Int>) throws {
    for length in lengths {
      let text = #"{"a": ["\#(String(repeating: "x", count: length))", 1], "b": null}"#
      for format in [DocumentFormat.text, .binary] { #expect(try decode(cell(text, format)).text == Array(text.utf8)) }
    }
  }

  @Test func damagedBytesAreRejectedOrAreAnotherDocument() throws {
    let original = try cell(#"{"a": [1, -0.50, true, null, []], "b": {"": "éx"}, "cc": {}}"#)
    var variants = original.indices.map { Array(original[..<$0]) }
    for position in 1..<original.count {
      for byte in UInt8.min...UInt8.max {
        var variant = original
        variant[position] = byte
        variants.append(variant)
      }
    }
    for variant in variants.dropFirst() {
      var text: [UInt8] = []
      let isPrinted = variant.withBytes {
        JSONBView.appendText(ifPlain: $0.rest(1), levels: 9, isCompact: true, to: &text)
      }
      if isPrinted { #expect(try JSONB(text: text).bytes == decode(variant).bytes) }
    }
    let accepted = variants.compactMap { try? decode($0) }
    for document in accepted { #expect(try JSONB(text: document.text).bytes == document.bytes) }
    #expect(accepted.count > original.count && accepted.count < variants.count / 4)
  }

  @Test func rowsOfBothFormsShareATableAndItsIndexes() {
    let node = MemoryNode(isFinalized: false)
    func rows(in format: DocumentFormat) -> Int {
      let wanted = try! cell(#"{"k": [1.0]}"#, format)
      return node.directory.tables.flatMap { node.rows(of: $0) }.count { Array($0.row).find(wanted) != nil }
    }
    node.raiseClusterVersion(to: .second)
    _ = node.run(["create table t (id integer primary key, doc jsonb)", #"insert into t values (1, '{"k":[1.0]}')"#])
    #expect(rows(in: .text) == 1 && rows(in: .binary) == 0)
    _ = node.run(["create index on t (doc)", "create index on t using gin (doc)"])
    node.raiseClusterVersion(to: .third)
    let results = node.run([
      "insert into t select 2, doc from t", "set enable_seqscan = off",
      #"select id from t where doc = '{"k": [1]}' order by id"#,
      #"select id from t where doc @> '{"k": [1]}' order by id"#,
    ])
    #expect(rows(in: .binary) == 1)
    #expect(results.suffix(2).allSatisfy { $0.contains("1") && $0.contains("2") })
  }
}
