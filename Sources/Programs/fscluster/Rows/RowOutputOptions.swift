import ArgumentParser
import FSAdmin
import FSImport
import FSSchema

/// The options that `get` and `scan` share.
struct RowOutputOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The columns to print, separated by commas (default: all).", valueName: "names"))
  var columns: String?
  @Flag(help: "Print each row as one line of JSON.") var json = false

  /// Returns the query parameters that select the columns.
  func parameters() throws(CommandError) -> [String] {
    guard let columns else { return [] }
    return try ColumnNames(list: columns, option: "--columns").all.map { "columns=" + URLText.encoded($0) }
  }
}
