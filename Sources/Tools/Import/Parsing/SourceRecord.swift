/// A position between two records of a file.
package struct FilePosition: Equatable, Codable {
  var offset: UInt64 = 0
  /// Counted from 1.
  package var line = 1
}

/// One record of a file: a JSON object, or a row of delimited fields. It may span several lines.
///
/// A reader fills the same record again and again, so that its arrays keep their capacity.
package struct SourceRecord: Equatable {
  struct Field: Equatable {
    /// The position of the value in `content`.
    var range: Range<Int>
    var isQuoted: Bool
    var isNull: Bool
  }

  /// The number of the record's first line.
  package var line = 0
  var lineCount = 1
  /// The record as it is in the file, without its line break. Of an oversized record, only the beginning.
  package var bytes: [UInt8] = []
  /// Empty for JSON.
  var fields: [Field] = []
  /// The values of all fields, with quotes and escapes removed.
  var content: [UInt8] = []
  /// Why the record is malformed.
  package var error: String?
  /// A quoted field spans lines that each look like a complete row, so its quotes may be stray ones.
  var mayHideRows = false
}

/// Why a record cannot be imported. The message follows `line N: `.
package struct RowError: Error, Equatable {
  package var message: String
  init(_ message: String) { self.message = message }
}

/// The result of looking for the end of a record.
enum RecordScan: Equatable {
  /// The record has `length` bytes, and the next one starts after `consumed` bytes.
  case complete(length: Int, consumed: Int)
  /// The input ends inside the record, and more input may follow.
  case incomplete
  case malformed(String)
}
