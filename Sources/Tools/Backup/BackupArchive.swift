import FSAdmin
import FSEncoding
import FSSealing
import FoundationEssentials

/// The backups at one location.
package final class BackupArchive {
  /// The content of a data file, beyond which the next file is begun.
  static let fileBytes = 4 << 20

  package let storage: any BackupStorage
  /// The first key encrypts new files. Empty for unencrypted backups.
  package let keys: [MasterKey]
  /// Plans leave out the full backups for which this returns true, and use an older one.
  var avoidsFullBackup: (BackupID) -> Bool = { _ in false }

  package init(_ storage: any BackupStorage, keys: [MasterKey]) { (self.storage, self.keys) = (storage, keys) }

  /// The files of one backup, as they were listed.
  package struct Entry {
    package let id: BackupID
    package var sizes: [String: Int] = [:]

    var isComplete: Bool { sizes[id.manifestName] != nil }
    var isPending: Bool { sizes[id.pendingName] != nil }
    var dataNames: [String] { sizes.keys.filter { $0.hasSuffix(".data") }.sorted() }
    /// Whether the backup was complete once. Its manifest may have been lost since.
    var needsManifest: Bool { isComplete || !isPending && !dataNames.isEmpty }
  }

  // MARK: Reading

  /// Returns the complete and the incomplete backups, oldest first.
  func entries() throws(BackupError) -> [Entry] {
    var entries: [BackupID: Entry] = [:]
    for (name, size) in try storage.list() {
      if let id = BackupID(fileName: name) { entries[id, default: Entry(id: id)].sizes[name] = size }
    }
    return entries.values.sorted { $0.id < $1.id }
  }

  func manifest(_ id: BackupID) throws(BackupError) -> Manifest { try readJSON(id.manifestName) }

  func pending(_ id: BackupID) throws(BackupError) -> PendingBackup { try readJSON(id.pendingName) }

  /// Reads and checks a data file. The records are valid only during the call.
  func withRecords<Value>(of file: Manifest.DataFile, _ body: ([BackupRecord]) throws -> Value) throws -> Value {
    guard let bytes = try storage.read(file.name) else { throw BackupError.missing(file: file.name) }
    try Self.checkSize(bytes.count, of: file)
    guard Hex.encode(sha256(bytes)) == file.sha256 else {
      throw BackupError.damaged(file: file.name, reason: "its checksum does not match, so it was altered")
    }
    return try BackupFile.decode(bytes, name: file.name, keys: keys).withUnsafeBytes {
      try body(BackupRecord.parse($0, of: file))
    }
  }

  /// Checks that the files are listed with the right sizes, without reading them.
  static func checkPresence(of files: [Manifest.DataFile], in entries: [Entry]) throws(BackupError) {
    let sizes = entries.reduce(into: [String: Int]()) { $0.merge($1.sizes) { $1 } }
    for file in files {
      guard let size = sizes[file.name] else { throw .missing(file: file.name) }
      try checkSize(size, of: file)
    }
  }

  private static func checkSize(_ size: Int, of file: Manifest.DataFile) throws(BackupError) {
    guard size != file.bytes else { return }
    let change = size < file.bytes ? "truncated" : "altered"
    throw .damaged(file: file.name, reason: "it was \(change), and has \(size) bytes instead of \(file.bytes)")
  }

  private func readJSON<Value: Decodable>(_ name: String) throws(BackupError) -> Value {
    guard let file = try storage.read(name) else { throw .missing(file: name) }
    let content = try BackupFile.decode(file, name: name, keys: keys)
    do { return try JSONDecoder().decode(Value.self, from: Data(content)) } catch {
      throw .damaged(file: name, reason: "its content cannot be parsed")
    }
  }

  // MARK: Writing, which requires the lock

  /// Begins a backup, or saves its progress.
  func save(_ pending: PendingBackup, of id: BackupID) throws(BackupError) {
    try write(id.pendingName, Self.json(pending))
  }

  /// Writes a data file, and adds it to the manifest.
  package func add(
    _ content: [UInt8], records: Int, table: String?, timestamps: ClosedRange<UInt64>, to manifest: inout Manifest
  ) throws(BackupError) {
    // A resumed backup gets other names than the process that it replaces, whose last write may still arrive.
    let name = "\(manifest.id).\(String(printf: "%06ld", manifest.files.count))-\(Hex.encode(randomBytes(4))).data"
    let file = try write(name, content)
    manifest.files.append(
      .init(
        name: name, bytes: file.count, sha256: Hex.encode(sha256(file)), records: records, table: table,
        first: timestamps.lowerBound, last: timestamps.upperBound))
  }

  func commit(_ manifest: Manifest) throws(BackupError) {
    try write(manifest.id.manifestName, Self.json(manifest))
    try storage.remove(manifest.id.pendingName)
  }

  @discardableResult private func write(_ name: String, _ content: [UInt8]) throws(BackupError) -> [UInt8] {
    guard content.count < BackupFile.bytesMax else { throw .storageFailed("\(name) would be too large to be read") }
    let file = BackupFile.encode(content, name: name, key: keys.first)
    try storage.holdLock()
    try storage.write(name, file)
    return file
  }

  package static func json(_ value: some Encodable) -> [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    guard let data = try? encoder.encode(value) else { preconditionFailure("strings and integers can be encoded") }
    return Array(data)
  }

  // MARK: Removing

  /// Removes a backup. It needs no free space, so that a full destination can be pruned.
  package func remove(_ entry: Entry) throws(BackupError) {
    // An empty file needs no block. If even that fails, an interrupted removal looks like damage until it is repeated.
    if entry.needsManifest { try? storage.write(entry.id.pendingName, []) }
    for name in [entry.id.manifestName] + entry.dataNames + [entry.id.pendingName] { try storage.remove(name) }
  }
}
