import FSEncoding
import FSSQLTypes

/// The form in which a cell holds a `jsonb` value (Docs/Decisions/0183). The raw value is the cell's first byte.
///
/// Every reader accepts both forms, so the rows of one table can differ.
package enum DocumentFormat: UInt8, Sendable {
  /// The value's text, which every release can read.
  case text = 1
  /// The encoding of `DocumentPart`. Shards know it as `StoredCell.binaryDocumentTag`.
  case binary = 2

  /// A larger value is stored as text. A text is at most six times as long as the encoding, so the limit on the size of a value
  /// accepts the same documents in both forms, and every stored document can be exported.
  private static var binaryBytesMax: Int { SQLLimits.valueBytesMax / 8 }

  /// Appends a cell.
  package func append(_ document: JSONBView, to cell: inout [UInt8]) {
    guard self == .binary, document.bytes.count <= Self.binaryBytesMax else {
      cell.append(Self.text.rawValue)
      return document.appendText(to: &cell)
    }
    cell.appendFields(bytesMax: 1 + document.bytes.count) {
      $0.write(rawValue)
      $0.writeBytes(document.bytes)
    }
  }

  /// Decodes an untrusted cell.
  static func document(in cell: UnsafeRawBufferPointer) throws -> JSONB {
    switch cell.first.flatMap(DocumentFormat.init(rawValue:)) {
    case .binary: try JSONB(validating: cell.rest(1))
    case .text: try JSONB(text: cell.rest(1))
    case nil: throw BinaryReader.invalid
    }
  }
}
