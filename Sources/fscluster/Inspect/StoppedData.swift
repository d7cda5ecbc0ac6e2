import FSCLinux
import FSJournal
import FSNode
import FSPrimitives
import FSSealing
import FSStore
import Foundation

import struct FSTables.VersionRange

/// The data directory of a stopped node, opened for reading.
final class StoppedData {
  let path: String
  // All properties have initial values, so that `deinit` runs and releases resources even if `init` throws.
  private var lock: Int32 = -1
  private var pages: Int32 = -1
  private(set) var segments: [(name: String, file: JournalFile)] = []
  private var sealer: Sealer?
  private(set) var versions = DirectoryVersions()
  /// The directory ID that log blocks must carry, from the most recently read superblock.
  private var directoryID: UInt64?
  /// The ID of a data key that is in use but missing from the `keys` file.
  private(set) var lostKey: UInt32?
  /// The plaintext of the most recently read block.
  private let openedBlock = UnsafeMutableRawBufferPointer.allocate(
    byteCount: JournalFormat.blockBytesMax, alignment: 16)
  private var segmentDescriptors: [UInt32: Int32] = [:]

  private var lanePath: String { path + "/lane-0" }

  /// Opens a data directory. Throws if a node is using it, because the files would change while they are read.
  /// - Parameter keyFile: The master key file of an encrypted directory. Nil selects the one named by the `config.yaml`
  ///   next to the directory.
  init(_ path: String, keyFile: String? = nil) throws(CommandError) {
    self.path = path
    guard access(path + "/lane-0/pages", F_OK) == 0 else {
      throw .usage("\(path) is not a node's data directory", next: "It must contain lane-0/pages (DIR/n1/data).")
    }
    versions = PeerMemory(file: Array(FileManager.default.contents(atPath: path + "/peers") ?? Data())).versions
    // A newer format would be reported as damage.
    guard versions.promised <= VersionRange.installed.newest else {
      throw .usage(
        "\(path) requires cluster version \(versions.promised), but this release supports \(VersionRange.installed)",
        next: "Use the fscluster of the release that the node last ran.")
    }
    sealer = try StoppedData.sealer(path, keyFile: keyFile)
    lock = fs_open(path + "/LOCK", O_RDWR | O_CLOEXEC, 0)
    // The kernel remounts the file system of a failing disk read-only.
    let isReadOnly = lock < 0 && errno == EROFS
    if isReadOnly { lock = fs_open(path + "/LOCK", O_RDONLY | O_CLOEXEC, 0) }
    guard lock >= 0 || errno == ENOENT else { throw StoppedData.unreadable(path + "/LOCK") }
    if lock >= 0, (isReadOnly ? fs_lock_shared(lock) : fs_lock_whole(lock)) != 0 {
      throw .usage("\(path) is in use by a running node", next: "Stop the node first: fscluster stop NODE.")
    }
    pages = fs_open(path + "/lane-0/pages", O_RDONLY | O_CLOEXEC, 0)
    guard pages >= 0 else { throw StoppedData.unreadable(path + "/lane-0/pages") }
    let log = path + "/lane-0/log"
    guard access(log, R_OK | X_OK) == 0, let names = try? FileManager.default.contentsOfDirectory(atPath: log) else {
      throw StoppedData.unreadable(log)
    }
    for name in names.sorted() {
      guard name.hasSuffix(".log"), let number = UInt32(name.dropLast(4)), StoppedData.name(of: number) == name else {
        continue
      }
      let descriptor = fs_open(log + "/" + name, O_RDONLY | O_CLOEXEC, 0)
      guard descriptor >= 0 else { throw StoppedData.unreadable(log + "/" + name) }
      segmentDescriptors[number] = descriptor
      segments.append((name, JournalFile(file: number, bytes: StoppedData.size(descriptor))))
    }
  }

  private func note(_ keyID: UInt32?) {
    if let keyID, sealer?.holds(keyID) != true { lostKey = keyID }
  }

  private static func sealer(_ path: String, keyFile: String?) throws(CommandError) -> Sealer? {
    guard FileManager.default.fileExists(atPath: path + "/keys") else { return nil }
    guard let keyFile = keyFile ?? configuredKeyFile(path) else {
      throw .usage("\(path) is encrypted", next: "Specify its master key with --encryption-key-file FILE.")
    }
    guard let keys = FileManager.default.contents(atPath: path + "/keys") else { throw unreadable(path + "/keys") }
    guard let text = FileManager.default.contents(atPath: keyFile) else { throw unreadable(keyFile) }
    var status = stat()
    guard stat(keyFile, &status) == 0 else { throw unreadable(keyFile) }
    do throws(KeyError) {
      let masters = try MasterKeys(Array(text), mode: status.st_mode & 0o7777, path: keyFile)
      let keyring = try Keyring(
        Array(keys), masters: masters, directory: nil, path: path + "/keys", keyFile: keyFile)
      return Sealer(keyring, lane: 0)
    } catch { throw .usage(error.description) }
  }

  /// Returns the key file named in the node's configuration file, if that file is where `init` puts it.
  private static func configuredKeyFile(_ path: String) -> String? {
    let parent = URL(fileURLWithPath: path).deletingLastPathComponent()
    let file = parent.appendingPathComponent("config.yaml")
    guard let text = try? String(contentsOf: file, encoding: .utf8),
      let keyFile = NodeConfiguration.paths(text).encryptionKeyFile
    else { return nil }
    return keyFile.hasPrefix("/") ? keyFile : parent.appendingPathComponent(keyFile).path
  }

  deinit {
    openedBlock.deallocate()
    for descriptor in segmentDescriptors.values + [lock, pages] where descriptor >= 0 { close(descriptor) }
  }

  private static func unreadable(_ path: String) -> CommandError {
    .usage("cannot read \(path): \(String(cString: strerror(errno)))")
  }

  private static func size(_ descriptor: Int32) -> UInt64 {
    var status = stat()
    return fstat(descriptor, &status) == 0 ? UInt64(status.st_size) : 0
  }

  var pagesBytes: UInt64 { StoppedData.size(pages) }

  /// Fills `target` from the file. Returns false on a short read or an error.
  static func fill(_ target: UnsafeMutableRawBufferPointer, from descriptor: Int32, at offset: UInt64) -> Bool {
    var done = 0
    while done < target.count {
      guard let base = target.baseAddress else { return false }
      let count = pread(descriptor, base + done, target.count - done, off_t(offset) + off_t(done))
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { return false }
      done += count
    }
    return true
  }

  func page(_ page: PageID, into target: UnsafeMutableRawBufferPointer) -> Bool {
    guard StoppedData.fill(target, from: pages, at: page.fileOffset) else { return false }
    // Superblocks are not encrypted.
    guard page.rawValue >= 2 else { return true }
    note(SealedForm.page.keyID(of: UnsafeRawBufferPointer(target)))
    sealer?.openInPlace(.page, target)
    return true
  }

  /// Returns the node's boot records, or nil if it has never started.
  func boots() throws(DecodeError) -> Boots? {
    guard FileManager.default.fileExists(atPath: path + "/boots") else { return nil }
    guard let bytes = FileManager.default.contents(atPath: path + "/boots") else {
      throw .invalid("file is unreadable")
    }
    return try Boots(decoding: Array(bytes))
  }

  /// Returns the superblock in the file's first or second page.
  func superblock(_ slot: Int) throws(SuperblockProblem) -> Superblock {
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Store.pageBytes, alignment: 4096)
    defer { buffer.deallocate() }
    guard page(PageID(UInt32(slot)), into: buffer) else { throw .field("file is truncated") }
    let superblock = try Superblock.decode(UnsafeRawBufferPointer(buffer))
    guard superblock.slot == PageID(UInt32(slot)) else { throw .field("superblock is in the wrong slot") }
    directoryID = superblock.identity.directory
    return superblock
  }

  static func name(of segment: UInt32) -> String {
    let digits = String(segment)
    return String(repeating: "0", count: max(0, 8 - digits.count)) + digits + ".log"
  }
}

extension StoppedData: JournalSource {
  var files: [JournalFile] { segments.map(\.file) }

  func opened(_ block: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    let isStale = sealer?.isFromDestroyedKey(sequence: JournalFormat.sequence(of: block)) ?? false
    if JournalFormat.directory(of: block) == directoryID, !isStale { note(SealedForm.block.keyID(of: block)) }
    guard let sealer else { return block }
    let target = UnsafeMutableRawBufferPointer(rebasing: openedBlock[..<block.count])
    switch sealer.open(.block, block, into: target) {
    case .plain: return block
    case .opened: return UnsafeRawBufferPointer(target)
    case .rejected: return nil
    }
  }

  func read(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    guard let descriptor = segmentDescriptors[file], StoppedData.fill(target, from: descriptor, at: offset) else {
      throw JournalReadError(errno: EIO)
    }
  }
}

/// Supplies pages to `verifyStore`.
struct StoppedPages: PageSource {
  let data: StoppedData
  mutating func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    data.page(page, into: buffer)
  }
}
