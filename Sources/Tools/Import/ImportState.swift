import FSAdmin
import FSSchema
import FoundationEssentials

/// The contents of `FILE.fsimport`: how far an import got. The file is replaced about once a second and when the import ends.
package struct ImportState: Equatable, Codable {
  package var table: String
  package var file: ImportSource.Identity
  /// The options that affect how the file is read. A resumed import must use the same ones.
  var options: String
  /// Every row before this position is acknowledged or rejected. The counts cover exactly those rows.
  package var position: FilePosition
  package var acknowledged = 0
  package var rejected = 0
  /// The size of the `--rejects` file at `position`.
  var rejectsBytes: UInt64?
  /// The whole file was read, and some rows were rejected.
  package var complete = false

  package init(table: String, file: ImportSource.Identity, options: String, position: FilePosition) {
    self.table = table
    self.file = file
    self.options = options
    self.position = position
  }

  package static func path(for file: String) -> String { file + ".fsimport" }

  /// The state that an earlier run of the same import left at `path`; nil if there is none. Throws if it is of another import.
  package func earlier(at path: String) throws(CommandError) -> ImportState? {
    guard let bytes = FileManager.default.contents(atPath: path) else { return nil }
    let advice = "Run without --resume to import the file from its beginning."
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    guard let earlier = try? decoder.decode(ImportState.self, from: bytes) else {
      throw .usage("\(path) is not the state of an import", next: advice)
    }
    guard Name(earlier.table) == Name(table) else {
      throw .usage("\(path) belongs to an import into `\(earlier.table)`", next: advice)
    }
    guard earlier.file == file else { throw .usage("the file has changed since the import began", next: advice) }
    guard earlier.options == options else {
      throw .usage("the import began with other options: \(earlier.options)", next: "Use the same options. " + advice)
    }
    return earlier
  }

  package func write(_ path: String) throws(CommandError) {
    try Files.replace(path, with: Console.json(self) + "\n")
  }
}
