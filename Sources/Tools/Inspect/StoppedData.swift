import FSAdmin
import FSCLinux
import FSEncoding
import FSJournal
import FSNode
import FSPrimitives
import FSRing
import FSSealing
import FSStore
import FSVolume
import FoundationEssentials
import Glibc

import struct FSTables.VersionRange

/// One lane of a stopped node, opened for reading.
package final class StoppedData {
  package let path: String
  let lane: LaneID
  /// The number of lanes that may have replicas.
  package private(set) var laneCount = 1
  // All properties have initial values, so that `deinit` runs and releases resources even if `init` throws.
  private var lock: Int32 = -1
  private var pages: StoredFile?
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
  private var segmentFiles: [UInt32: StoredFile] = [:]

  /// Opens a data directory. Throws if a node is using it, because the files would change while they are read.
  /// - Parameter keyFile: The master key file of an encrypted directory. Nil selects the one named by the `config.yaml`
  ///   next to the directory.
  /// - Parameter device: The raw device of a node that has one. Nil selects it in the same way.
  package init(_ path: String, keyFile: String? = nil, device: String? = nil, lane: LaneID = LaneID(0))
    throws(CommandError)
  {
    (self.path, self.lane) = (path, lane)
    let location = VolumeLocation(data: path)
    guard location.isInDirectory || location.isOnDevice else {
      try Files.checkPermission(toRead: path)
      throw .usage("\(path) is not a node's data directory", next: "It must contain lane-0/pages (DIR/n1/data).")
    }
    versions = PeerMemory(file: Array(FileManager.default.contents(atPath: path + "/peers") ?? Data())).versions
    // A newer format would be reported as damage.
    guard versions.promised <= VersionRange.installed.newest else {
      throw .usage(
        "\(path) requires cluster version \(versions.promised), but this release supports \(VersionRange.installed)",
        next: "Use the fscluster of the release that the node last ran.")
    }
    sealer = try StoppedData.sealer(path, lane: lane, keyFile: keyFile)
    lock = fs_open(path + "/LOCK", O_RDWR | O_CLOEXEC, 0)
    // The kernel remounts the file system of a failing disk read-only.
    let isReadOnly = lock < 0 && errno == EROFS
    if isReadOnly { lock = fs_open(path + "/LOCK", O_RDONLY | O_CLOEXEC, 0) }
    guard lock >= 0 || errno == ENOENT else { throw StoppedData.unreadable(path + "/LOCK") }
    if lock >= 0, (isReadOnly ? fs_lock_shared(lock) : fs_lock_whole(lock)) != 0 {
      throw .usage("\(path) is in use by a running node", next: "Stop the node first: fscluster stop NODE.")
    }
    let device = device ?? (location.isOnDevice ? StoppedData.configuredDevice(path) : nil)
    guard device != nil || !location.isOnDevice else {
      throw .usage("the page file and the log of \(path) are on a device", next: "Specify it with --device PATH.")
    }
    let volume: any Volume
    do throws(VolumeError) {
      volume = try location.open(device: device, access: .read)
      laneCount = try LaneDirectories(data: path, volume: volume).count
    } catch { throw CommandError(error) }
    guard lane.index < laneCount else {
      throw .usage("\(path) has no lane \(lane.rawValue)", next: "Its lanes are 0 to \(laneCount - 1).")
    }
    do throws(SystemError) {
      pages = try volume.open(.pages, of: lane)
      for number in try volume.segments(of: lane) {
        let file = try volume.open(.segment(number), of: lane)
        segmentFiles[number] = file
        segments.append((LaneFile.segmentName(number), JournalFile(file: number, bytes: file.byteCount)))
      }
    } catch { throw .usage("cannot read \(error.subject): \(systemText(error.code))") }
  }

  /// Returns the path of one of the lane's small files, or of `pages` or `log`, relative to the data directory.
  func name(of file: String) -> String {
    lane.rawValue == 0 && ["boots", "keys"].contains(file) ? file : "lane-\(lane.rawValue)/\(file)"
  }

  private func note(_ keyID: UInt32?) {
    if let keyID, sealer?.holds(keyID) != true { lostKey = keyID }
  }

  private static func sealer(_ path: String, lane: LaneID, keyFile: String?) throws(CommandError) -> Sealer? {
    let keysPath = LaneDirectories.path(of: lane, in: path) + "/keys"
    guard FileManager.default.fileExists(atPath: keysPath) else { return nil }
    guard let keyFile = keyFile ?? configured(path, { NodePaths(yaml: $0).encryptionKeyFile }) else {
      throw .usage("\(path) is encrypted", next: "Specify its master key with --encryption-key-file FILE.")
    }
    guard let keys = FileManager.default.contents(atPath: keysPath) else { throw unreadable(keysPath) }
    guard let text = FileManager.default.contents(atPath: keyFile) else { throw unreadable(keyFile) }
    var status = stat()
    guard stat(keyFile, &status) == 0 else { throw unreadable(keyFile) }
    do throws(KeyError) {
      let masters = try MasterKeys(Array(text), mode: status.st_mode & 0o7777, path: keyFile)
      let keyring = try Keyring(
        Array(keys), masters: masters, directory: nil, path: keysPath, keyFile: keyFile)
      return Sealer(keyring, lane: lane.rawValue)
    } catch { throw .usage(error.description) }
  }

  package static func configuredDevice(_ path: String) -> String? { configured(path) { NodePaths(yaml: $0).device } }

  /// Returns a path from the node's configuration file, if that file is where `init` puts it.
  private static func configured(_ path: String, _ select: (_ yaml: String) -> String?) -> String? {
    let parent = URL(fileURLWithPath: path).deletingLastPathComponent()
    let file = parent.appendingPathComponent("config.yaml")
    guard let text = try? String(contentsOf: file, encoding: .utf8), let found = select(text) else { return nil }
    return found.hasPrefix("/") ? found : parent.appendingPathComponent(found).path
  }

  deinit {
    openedBlock.deallocate()
    if lock >= 0 { File.unlockAndClose(lock) }
  }

  private static func unreadable(_ path: String) -> CommandError {
    .usage("cannot read \(path): \(String(cString: strerror(errno)))")
  }

  /// Returns the cluster and the node that the directory belongs to, or nil if no superblock is intact.
  package func owner() -> DeviceOwner? {
    ((try? superblock(0)) ?? (try? superblock(1))).map {
      DeviceOwner(cluster: $0.identity.cluster, node: $0.identity.node)
    }
  }

  var pagesBytes: UInt64 { pages?.byteCount ?? 0 }

  func page(_ page: PageID, into target: UnsafeMutableRawBufferPointer) -> Bool {
    guard (try? pages?.read(into: target, at: page.fileOffset)) != nil else { return false }
    // Superblocks are not encrypted.
    guard page.rawValue >= 2 else { return true }
    note(SealedForm.page.keyID(of: UnsafeRawBufferPointer(target)))
    sealer?.openInPlace(.page, target)
    return true
  }

  /// Returns the node's boot records, or nil if it has never started.
  func boots() throws(DecodeError) -> Boots? {
    guard FileManager.default.fileExists(atPath: "\(path)/\(name(of: "boots"))") else { return nil }
    guard let bytes = FileManager.default.contents(atPath: "\(path)/\(name(of: "boots"))") else {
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
}

extension StoppedData: JournalSource {
  package var files: [JournalFile] { segments.map(\.file) }

  package func opened(_ block: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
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

  package func read(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    guard (try? segmentFiles[file]?.read(into: target, at: offset)) != nil else {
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

extension CommandError {
  package init(_ error: VolumeError) { self = .usage(error.message, next: error.hint) }
}
