import FSEncoding
import FSRing
import FSSealing
import Glibc

/// The file of an `AuditQueue`, with one line for each record (Docs/Internals/Formats-sql.md). All operations block.
struct AuditQueueFile {
  static let name = "audit-queue"
  private static let lineBreak = UInt8(ascii: "\n")
  /// Begins a line that holds a sealed record in hexadecimal.
  private static let sealedMark = UInt8(ascii: "!")

  private let directory: String
  private var path: String { directory + "/" + Self.name }
  /// The size of the records in the file before encryption, in bytes.
  private(set) var recordBytes = 0

  init(directory: String) { self.directory = directory }

  var exists: Bool { FileSystem.exists(path) }

  /// Returns the records. One that fails authentication is empty. Returns nil if the file cannot be read.
  mutating func read(_ sealer: RecordSealer?) -> [[UInt8]]? {
    guard let bytes = exists ? try? FileSystem.read(path, limit: .max) : [] else { return nil }
    let records = bytes.split(separator: Self.lineBreak).map { line -> [UInt8] in
      guard line.first == Self.sealedMark else { return Array(line) }
      return Hex.decode(line.dropFirst()).flatMap { sealer?.open($0) } ?? []
    }
    recordBytes = records.joined().count
    return records
  }

  /// Returns whether the records are durable.
  mutating func append(_ records: [[UInt8]], _ sealer: RecordSealer?) -> Bool {
    let isNew = !exists
    let descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    let bytes = Self.lines(records, sealer)
    recordBytes += records.joined().count
    guard write(descriptor, bytes, bytes.count) == bytes.count, fdatasync(descriptor) == 0 else { return false }
    return !isNew || (try? FileSystem.synchronizeDirectory(directory)) != nil
  }

  /// Replaces the file atomically, and returns whether that is durable. It writes at least one byte, so it fails on a full disk.
  mutating func replace(with records: [[UInt8]], _ sealer: RecordSealer?) -> Bool {
    guard (try? FileSystem.replace(path, with: Self.lines(records, sealer) + [Self.lineBreak])) != nil else {
      unlink(path + ".new")
      return false
    }
    recordBytes = records.joined().count
    return true
  }

  /// Returns whether the file is gone.
  mutating func remove() -> Bool {
    guard unlink(path) == 0 || !exists else { return false }
    recordBytes = 0
    return true
  }

  /// The line break comes first, so that a torn line does not spoil the next one.
  private static func lines(_ records: [[UInt8]], _ sealer: RecordSealer?) -> [UInt8] {
    var bytes: [UInt8] = []
    for record in records {
      bytes.append(lineBreak)
      if let sealed = sealer?.seal(record) {
        bytes.append(sealedMark)
        for byte in sealed { Hex.append(byte, to: &bytes) }
      } else {
        bytes += record
      }
    }
    return bytes
  }
}
