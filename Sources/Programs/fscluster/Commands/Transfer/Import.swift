import ArgumentParser
import FSAdmin
import FSEncoding
import FSImport
import FSSchema
import FSTables
import FileStoreClient
import FoundationEssentials

/// `fscluster import TABLE FILE|-`: loads the rows of a file into a table.
struct Import: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Import rows from CSV, JSON, or an export of PostgreSQL, SQLite or MySQL.",
    discussion: """
      A row replaces an existing row with the same key. A row that is malformed, or that the table cannot hold exactly, is \
      rejected and reported with its line; the other rows are imported, and the exit code is 1. --resume continues an \
      interrupted import from the position saved in FILE.fsimport. See Docs/API/Import-export.md.
      """)

  @Argument(help: "The table.") var table: String
  @Argument(help: "The file; - reads standard input.") var file: String
  @Option(help: "The file's format. By default csv for *.csv and *.tsv, json for *.json, and otherwise ndjson.")
  var format: FileFormat?
  @OptionGroup var fields: FieldOptions
  @Flag(
    inversion: .prefixedNo, help: "Whether the first line is a header. By default it is, unless --columns is given.")
  var header: Bool?
  @Option(help: ArgumentHelp("The names of the file's fields, separated by commas.", valueName: "names"))
  var columns: String?
  @Option(help: ArgumentHelp("The zone of times without one: UTC, +05:30 or Europe/Berlin.", valueName: "zone"))
  var timeZone: String?
  @Option(help: "The encoding of values for bytes columns.") var bytes: BytesEncoding?
  @Flag(help: "Round numbers, truncate times and drop leading zeros where a column requires it.") var lossy = false
  @Flag(help: "Create the table if it does not exist, from --schema or from all rows of the file.") var create = false
  @Option(help: ArgumentHelp("With --create: key columns, separated by commas.", valueName: "columns")) var key: String?
  @Option(help: ArgumentHelp("With --create: a file with the table's description.", valueName: "file"))
  var schema: String?
  @OptionGroup(title: "With --create") var sharding: ShardingOptions
  @Option(help: ArgumentHelp("Requests in flight.", valueName: "number")) var writers = 16
  @Option(help: ArgumentHelp("Maximum rows per request.", valueName: "number")) var batch = 1000
  @Flag(help: "Continue an interrupted import of the same file.") var resume = false
  @Option(help: ArgumentHelp("Write rejected rows to this file.", valueName: "file")) var rejects: String?
  @Option(help: ArgumentHelp("Write each acknowledged key with its line to this file.", valueName: "file"))
  var acked: String?
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: LocationOptions

  func validate() throws {
    guard (1...256).contains(writers) else { throw ValidationError("--writers must be between 1 and 256.") }
    guard (1...1000).contains(batch) else { throw ValidationError("--batch must be between 1 and 1000.") }
    if resume, file == "-" { throw ValidationError("--resume needs a file; standard input cannot be read again.") }
    if create, key == nil, schema == nil { throw ValidationError("--create needs --key COLUMNS or --schema FILE.") }
    if !create, key != nil || schema != nil { throw ValidationError("--key and --schema require --create.") }
    if !sharding.members.isEmpty, !create {
      throw ValidationError("--no-auto-split and --colocation require --create.")
    }
    if key != nil, schema != nil { throw ValidationError("--key cannot be combined with --schema.") }
    if !fileFormat.isDelimited, header != nil || columns != nil {
      throw ValidationError("--header, --no-header and --columns do not apply to \(fileFormat.rawValue).")
    }
  }

  private var fileFormat: FileFormat { format ?? FileFormat(fileName: file) }
  private var hasHeader: Bool { fileFormat.isDelimited && header ?? (columns == nil) }

  func run() throws(CommandError) {
    if let error = Name(table).tableNameError { throw .usage(error) }
    try ImportOutputs.check([file] + [rejects, acked].compactMap { $0 })
    let dialect = try Dialect(fileFormat, fileName: file, delimiter: fields.delimiter, null: fields.null)
    var options = ConversionOptions(bytes: bytes, isLossy: lossy)
    if let timeZone { options.timeZone = try SourceTimeZone(timeZone) }
    let names = try columns.map { (list) throws(CommandError) in try ColumnNames(list: list, option: "--columns") }
    let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
    let source = try ImportSource(path: file, dialect: dialect, hasHeader: hasHeader, columns: names)
    let state = source.identity.map {
      ImportState(table: table, file: $0, options: readingOptions, position: source.reader.position)
    }
    guard state != nil || !resume else { throw .usage("--resume needs a regular file") }
    let statePath = state.map { _ in ImportState.path(for: file) }
    var earlier = resume ? try state?.earlier(at: ImportState.path(for: file)) : nil

    var target = try fetchTable(cluster)
    if target == nil, create {
      try createTable(cluster, from: source, options: options)
      // The rows of an earlier run were dropped with their table, so there is nothing to resume.
      (target, earlier) = (try fetchTable(cluster), nil)
    }
    guard let target else {
      throw .usage("table `\(table)` does not exist", next: "Add --create --key COLUMN to create it from the file.")
    }
    if let earlier, earlier.complete { return try finish(ImportSummary(table: table, earlier: earlier)) }
    if fileFormat.isDelimited, source.columns == nil {
      source.columns = ColumnNames(target.description.columns.map(\.name))
    }
    let parser = try RowParser(table: target, dialect: dialect, header: source.columns, options: options)
    if let earlier { try source.reader.seek(to: earlier.position) }
    let outputs = try ImportOutputs(
      rejects: rejects, acked: acked, header: source.headerBytes, statePath: statePath, state: earlier ?? state,
      isResumed: earlier != nil)
    let importer = Importer(
      client: ClusterImportClient(cluster),
      settings: ImportSettings(writers: writers, batch: batch, fileBytes: source.identity?.bytes),
      source: source, parser: parser, outputs: outputs, summary: ImportSummary(table: table, earlier: earlier),
      fetchRanges: { try? cluster.keyRanges(of: table) })
    do throws(CommandError) { try importer.run() } catch {
      throw interrupted(error, importer.summary, canResume: state != nil)
    }
    try finish(importer.summary)
  }

  /// The options that decide which rows and values a file has, as they are spelled on the command line.
  private var readingOptions: String {
    let values = [
      ("format", fileFormat.rawValue), ("delimiter", fields.delimiter), ("null", fields.null), ("columns", columns),
      ("time-zone", timeZone), ("bytes", bytes?.rawValue),
    ]
    let flags = (header.map { [$0 ? "--header" : "--no-header"] } ?? []) + (lossy ? ["--lossy"] : [])
    return (values.compactMap { name, value in value.map { "--\(name) '\($0)'" } } + flags).joined(separator: " ")
  }

  private func interrupted(_ error: CommandError, _ summary: ImportSummary, canResume: Bool) -> CommandError {
    var error = error
    error.message = "after \(Pretty.count(summary.acknowledged, "row")): \(error.message)"
    if canResume {
      let advice = "Acknowledged rows are kept; continue with --resume."
      error.next = error.next.map { "\($0) \(advice)" } ?? advice
    }
    return error
  }

  /// Returns nil if the table does not exist.
  private func fetchTable(_ cluster: Cluster) throws(CommandError) -> Table? {
    let response = try cluster.response(to: ClientRequest(.get, URLText.tablePath(table)))
    if let problem = response.problem {
      guard problem.code == "table-not-found" else { throw Cluster.error(problem) }
      return nil
    }
    let description: TableDescription
    do throws(Rejection) { description = try TableDescription.parse(response: response.body) } catch {
      throw .usage("cannot import into `\(table)`: \(error.detail)")
    }
    guard !description.primaryKey.isEmpty else {
      throw .usage("cannot import into `\(table)`: it has no primary key", next: "Add one, or use psql's \\copy.")
    }
    return Table(description)
  }

  private func createTable(_ cluster: Cluster, from source: ImportSource, options: ConversionOptions)
    throws(CommandError)
  {
    var body = if let schema { try readSchema(schema) } else { try inferSchema(from: source, options: options) }
    if case let chosen = sharding.members, !chosen.isEmpty, case .object(let members)? = try? JSONValue.parse(body) {
      body = JSONValue.object(members.filter { !chosen.map(\.name).contains($0.name) } + chosen).bytes
    }
    var request = ClientRequest(.post, "/v1/tables", body: body, isSafeToRetry: true)
    request.headers = [Header("content-type", "application/json")]
    if let problem = try cluster.response(to: request).problem, problem.code != "table-exists" {
      throw Cluster.error(problem)
    }
  }

  private func readSchema(_ path: String) throws(CommandError) -> [UInt8] {
    guard let bytes = FileManager.default.contents(atPath: path) else { throw .usage("cannot read \(path)") }
    guard try Name(TableShape.parse(Array(bytes), source: path).name) == Name(table) else {
      throw .usage("\(path) describes a table other than `\(table)`", next: "Make the two table names match.")
    }
    return Array(bytes)
  }

  /// Prints the schema, and returns it as the body of `POST /v1/tables`.
  private func inferSchema(from source: ImportSource, options: ConversionOptions) throws(CommandError) -> [UInt8] {
    guard source.columns != nil || !fileFormat.isDelimited else {
      throw .usage("the file has no header to create a table from", next: "Name its fields with --columns.")
    }
    let keyNames = try ColumnNames(list: key ?? "", option: "--key")
    let (columns, key) = try source.inferSchema(options: options).schema(key: keyNames)
    let rows = columns.map { [$0.name, $0.type.name, $0.isKey ? "key" : "nullable", $0.note.map { "(\($0))" } ?? ""] }
    Console.note((["Inferred schema of \(table):"] + Pretty.table(rows)).joined(separator: "\n  "))
    let shape = TableShape(
      name: table, columns: columns.map { .init(name: $0.name, type: $0.type.name, nullable: !$0.isKey) },
      primaryKey: key)
    return Array(Console.json(shape).utf8)
  }

  private func finish(_ summary: ImportSummary) throws(CommandError) {
    Console.out(json ? Console.json(summary) : summary.line)
    guard summary.rejected > 0 else { return }
    throw .failed(
      "\(Pretty.count(summary.rejected, "row")) rejected",
      next: rejects.map { "They are in \($0): correct them there and import that file." }
        ?? "Correct them and import the file again; --rejects FILE collects them.")
  }
}

/// The options for delimited files that import and export share.
struct FieldOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The field separator: one character, or `tab`.", valueName: "character"))
  var delimiter: String?
  @Option(
    help: ArgumentHelp("The unquoted text that means null. For CSV, an empty field by default.", valueName: "text"))
  var null: String?
}

extension FileFormat: ExpressibleByArgument {}
extension BytesEncoding: ExpressibleByArgument {}
