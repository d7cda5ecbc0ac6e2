import FSAdmin
import FSEncoding
import FSTables
import Glibc

/// The files that an import writes: rejected rows, acknowledged keys, and the state for `--resume`.
package struct ImportOutputs {
  private let rejects: OutputFile?
  private let acked: OutputFile?
  private var statePath: String?
  /// Nil for a pipe.
  private var state: ImportState?
  private var savedAt = Monotonic.now()

  /// Throws if two of the paths are the same file: an output that is also the input would be emptied before it is read.
  package static func check(_ paths: [String]) throws(CommandError) {
    var seen: [(path: String, device: dev_t, inode: ino_t)] = []
    for path in paths {
      var status = stat()
      guard (path == "-" ? fstat(0, &status) : stat(path, &status)) == 0, status.st_mode & S_IFMT == S_IFREG else {
        continue
      }
      if let same = seen.first(where: { $0.device == status.st_dev && $0.inode == status.st_ino }) {
        throw .usage("\(path) and \(same.path) are the same file", next: "Name another file for each output.")
      }
      seen.append((path, status.st_dev, status.st_ino))
    }
  }

  /// `header` starts the file of rejected rows, so that it can be imported with the same options.
  package init(
    rejects: String?, acked: String?, header: [UInt8]?, statePath: String?, state: ImportState?, isResumed: Bool
  ) throws(CommandError) {
    let flags = O_APPEND | (isResumed ? 0 : O_TRUNC)
    self.rejects = try rejects.map { (path) throws(CommandError) in try OutputFile(path, flags: flags) }
    self.acked = try acked.map { (path) throws(CommandError) in try OutputFile(path, flags: flags) }
    self.statePath = statePath
    self.state = state
    // The state of an earlier import must not outlive the start of a new one.
    if let statePath, !isResumed { unlink(statePath) }
    guard let file = self.rejects else { return }
    // Rows that were rejected after the saved position will be rejected again.
    if let size = state?.rejectsBytes, size < file.size ?? 0, ftruncate(file.descriptor, off_t(size)) != 0 {
      throw file.lastError
    }
    if let header, file.size ?? 0 == 0 { try file.write(header + [ASCII.lineFeed]) }
    self.state?.rejectsBytes = file.size
  }

  var recordsRejects: Bool { rejects != nil }

  /// Writes `{"key":"bash","line":17,"etag":"123"}` for each row of an acknowledged batch.
  func acknowledge(_ rows: ArraySlice<Int>, of chunk: ImportChunk, response: [UInt8]) throws(CommandError) {
    guard let acked else { return }
    // All rows of a batch get the same etag.
    let etag = response.withBytes { JSONPart($0)["results"]?.elements.first?["etag"].map { Array($0.text) } }
    var lines: [UInt8] = []
    for index in rows {
      lines += #"{"key":"#.utf8
      lines += chunk.operations[chunk.rows[index].parsed.keyJSON]
      lines += #","line":\#(chunk.rows[index].line),"etag":"#.utf8
      lines += (etag ?? Array("null".utf8)) + "}\n".utf8
    }
    try acked.write(lines)
  }

  /// Records a finished chunk. Chunks must come in the file's order.
  mutating func commit(_ chunk: ImportChunk) throws(CommandError) {
    if let rejects, !chunk.rejections.isEmpty {
      try rejects.write(chunk.rejections.flatMap { chunk.sources[$0.source] + [ASCII.lineFeed] })
      state?.rejectsBytes = rejects.size
    }
    state?.position = chunk.end
    state?.acknowledged += chunk.recordCount - chunk.rejections.count
    state?.rejected += chunk.rejections.count
    if Monotonic.now() - savedAt >= 1 { save() }
  }

  /// A complete import without rejected rows leaves no state behind.
  package mutating func finish(isComplete: Bool) {
    state?.complete = isComplete
    if let statePath, isComplete, state?.rejected == 0 { unlink(statePath) } else { save() }
  }

  /// A directory that is not writable must not prevent the import of a file in it.
  private mutating func save() {
    guard let path = statePath, let state else { return }
    savedAt = Monotonic.now()
    do { try state.write(path) } catch {
      Console.note("warning: \(error.message); --resume will not be able to skip imported rows")
      statePath = nil
    }
  }
}
