import ArgumentParser
import FSSchema

/// The argument that names a table.
struct TableName: ParsableArguments {
  @Argument(help: ArgumentHelp("The table.", valueName: "table")) var name: String

  /// `/v1/tables/{table}`
  var path: String { URLText.tablePath(name) }

  func validate() throws {
    if let error = Name(name).tableNameError { throw ValidationError(error) }
  }
}
