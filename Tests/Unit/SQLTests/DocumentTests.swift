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
      let isPrinted = variant.withBytes { cell in
        guard let stored = try? DocumentPart(cell.rest(1)) else { return false }
        return JSONBView.appendText(ifPlain: stored, levels: 9, isCompact: true, to: &text)
      }
      if isPrinted { #expect(try JSONB(text: text).bytes == decode(variant).bytes) }
    }
    let accepted = variants.compactMap { try? decode($0) }
    for document in accepted { #expect(try JSONB(text: document.text).bytes == document.bytes) }
    #expect(accepted.count > original.count && accepted.count < variants.count / 4)
  }
}
