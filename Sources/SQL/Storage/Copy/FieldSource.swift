import FSSQLCatalog
import FSSQLTypes

/// The rows of COPY FROM, split into fields that have not been converted yet.
package protocol FieldSource: AnyObject {
  /// The column of each field.
  var columns: [ColumnDescriptor] { get }
  /// If false, the fields are UTF-8 without NUL.
  var isBinary: Bool { get }
  var locator: CopyLocator { get }
  /// The rows of the last `read`. Their memory is valid until the next one.
  var batch: FieldBatch { get }
  /// Whether fields can be marked as defaults. The plan then has a Boolean column for each field, after those of the values.
  var marksDefaults: Bool { get }
  /// Set if rows with invalid values are skipped.
  var skippedRows: (any SkippedRowLog)? { get }

  /// Replaces `batch` with up to `wanted` rows. Returns false at the end. It must not be called after a batch with a failure.
  func read(wanted: Int) throws -> Bool
}

extension FieldSource {
  package var marksDefaults: Bool { false }
  package var skippedRows: (any SkippedRowLog)? { nil }
}

/// Learns of the rows that COPY FROM skips.
package protocol SkippedRowLog: AnyObject {
  /// `text` is the invalid field, or nil for a null. Throws 22P02 if too many rows have been skipped.
  func noteSkipped(line: Int, column: String, text: [UInt8]?) throws
}

/// Some rows of a `FieldSource`, optionally followed by the start of a malformed row.
package struct FieldBatch {
  /// The place of a row in the client's data.
  package struct Origin {
    /// Ascends from row to row.
    package let line: Int
    /// Nil in the binary format.
    package let text: UnsafeRawBufferPointer?

    package init(line: Int, text: UnsafeRawBufferPointer?) {
      self.line = line
      self.text = text
    }
  }

  /// What a nil field means if it is not a null.
  package enum Mark {
    case defaultValue
    /// The line has too few fields. That is an error unless an earlier field makes COPY skip the row.
    case missing
  }

  /// The number of complete rows.
  package var count = 0
  /// One row after the other. A null is nil.
  package var fields: [UnsafeRawBufferPointer?] = []
  /// By the position in `fields`. Never iterated.
  package var marks: [Int: Mark] = [:]
  /// One for each row that is complete or has a field.
  package var origins: [Origin] = []
  /// The error that follows the last field.
  package var failure: (any Error)?

  package init() {}

  package mutating func removeAll() {
    count = 0
    fields.removeAll(keepingCapacity: true)
    origins.removeAll(keepingCapacity: true)
    if !marks.isEmpty { marks = [:] }
  }
}

/// Adds the place in the client's data to the errors of COPY FROM, in PostgreSQL's words.
package struct CopyLocator {
  private let table: String
  /// The name of the column of each field.
  package let columns: [String]

  private static var quotedBytesMax: Int { 100 }

  package init(table: String, columns: [String]) {
    self.table = table
    self.columns = columns
  }

  package func missingData(in column: Int) -> SQLError {
    SQLError(.badCopyFileFormat, "missing data for column \"\(columns[column])\"")
  }

  /// `text` is that of the field if there is a `column`, and otherwise that of the line.
  package func locate(_ error: SQLError, line: Int, column: Int? = nil, text: UnsafeRawBufferPointer? = nil) -> SQLError
  {
    var context = "COPY \(table), line \(line)"
    if let column { context += ", column \(columns[column])" }
    if let text {
      let start = Array(text.prefix(Self.quotedBytesMax + 1)).truncated(toBytes: Self.quotedBytesMax)
      context += ": \"\(String(utf8: start))\(text.count > Self.quotedBytesMax ? "..." : "")\""
    }
    var located = error
    located.context = error.context.map { $0 + "\n" + context } ?? context
    return located
  }
}
