import FSAdmin
import Glibc

/// The input of an import: an open file or pipe, positioned after its header.
package final class ImportSource {
  /// Identifies the contents of a regular file.
  package struct Identity: Equatable, Codable {
    package var bytes: UInt64
    var modifiedSeconds: Int
    var modifiedNanoseconds: Int
  }

  /// Nil for a pipe and for standard input, which cannot be read twice.
  package let identity: Identity?
  package var reader: RecordReader
  /// The header line as it is in the file.
  package private(set) var headerBytes: [UInt8]?
  /// The names of the fields of a delimited file.
  package var columns: ColumnNames? { didSet { reader.fieldCount = columns?.count } }

  private let descriptor: Int32

  /// Opens `path`, or standard input for `-`. `columns` take the place of the names in the header.
  package init(path: String, dialect: Dialect, hasHeader: Bool, columns: ColumnNames? = nil) throws(CommandError) {
    descriptor = path == "-" ? dup(0) : open(path, O_RDONLY | O_CLOEXEC)
    var status = stat()
    guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
      throw .usage("cannot read \(path): \(String(cString: strerror(errno)))")
    }
    guard status.st_mode & S_IFMT != S_IFDIR else { throw .usage("\(path) is a directory") }
    identity =
      path == "-" || status.st_mode & S_IFMT != S_IFREG
      ? nil
      : Identity(
        bytes: UInt64(status.st_size), modifiedSeconds: status.st_mtim.tv_sec,
        modifiedNanoseconds: status.st_mtim.tv_nsec)
    reader = try RecordReader(descriptor: descriptor, dialect: dialect)
    self.columns = columns
    if hasHeader {
      var record = SourceRecord()
      guard try reader.read(into: &record) == .record else {
        throw .usage("the input is empty", next: "Its first line must name the columns.")
      }
      headerBytes = record.bytes
      if columns == nil { self.columns = try ColumnNames(header: record) }
    }
    reader.fieldCount = self.columns?.count
  }

  deinit { close(descriptor) }

  /// Reads all rows, and returns to the first one.
  package func inferSchema(options: ConversionOptions) throws(CommandError) -> SchemaInference {
    guard let identity else {
      throw .usage(
        "cannot infer a schema from a pipe, because that reads the input twice",
        next: "Import from a file, or describe the table with --schema FILE.")
    }
    let start = reader.position
    var inference = SchemaInference(format: reader.dialect.format, header: columns, options: options)
    var progress = ProgressMeter(title: "inferring the schema", unit: "rows")
    defer { progress.clear() }
    var record = SourceRecord()
    var count = 0
    while try reader.read(into: &record) == .record {
      try inference.add(record)
      count += 1
      if count % 4096 == 0 {
        progress.update(count: count, share: Double(reader.position.offset) / Double(identity.bytes))
      }
    }
    try reader.seek(to: start)
    return inference
  }
}
