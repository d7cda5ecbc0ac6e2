import FSSQLStorage
import FSSQLTypes

/// Counts the rows that COPY FROM skips with ON_ERROR, and applies REJECT_LIMIT and LOG_VERBOSITY.
final class SkippedRows: SkippedRowLog {
  private let limit: Int?
  private let verbosity: CopyOptions.Verbosity
  private let notices: Notices
  private var count = 0

  private static let quotedBytesMax = 100
  /// Notices wait until the statement ends, and their number is limited. The total must still fit.
  private static let listedRowsMax = 900

  init(_ options: CopyOptions, _ notices: Notices) {
    limit = options.rejectLimit
    verbosity = options.verbosity
    self.notices = notices
  }

  func noteSkipped(line: Int, column: String, text: [UInt8]?) throws {
    count += 1
    if verbosity == .verbose, count <= Self.listedRowsMax {
      let shown = text.map { (text: [UInt8]) -> String in
        "\"\(String(utf8: text.truncated(toBytes: Self.quotedBytesMax)))\(text.count > Self.quotedBytesMax ? "..." : "")\""
      }
      notices.add(
        "skipping row due to data type incompatibility at line \(line) for column \"\(column)\": \(shown ?? "null input")"
      )
    }
    guard let limit, count > limit else { return }
    throw SQLError(
      .invalidTextRepresentation, "skipped more than REJECT_LIMIT (\(limit)) rows due to data type incompatibility")
  }

  /// Reports the total.
  func report() {
    guard count > 0, verbosity != .silent else { return }
    notices.add("\(count) \(count == 1 ? "row was" : "rows were") skipped due to data type incompatibility")
  }
}
