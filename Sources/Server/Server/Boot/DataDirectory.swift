import FSEncoding
import FSJournal
import FSNode
import FSPrimitives
import FSRing
import FSSealing
import FSStore
import FSTransport
import FSVolume
import Glibc
import Logging

import struct FSTables.VersionRange

/// A node's data directory during startup. Checks its owner, locks it and records the boot.
///
///     data/LOCK              held while a process uses the directory
///     data/boots             the boot history, replaced atomically at each boot
///     data/peers             the last known progress of the other nodes' directories, and the cluster version
///     data/traffic           the requests of the last day, for the console (TrafficFile.swift)
///     data/keys              the data keys, if encrypted (Encryption.swift)
///     data/lane-0/pages      the page file
///     data/lane-0/log/       the log segments
///     data/device            the ID of the raw device that holds those two instead, if there is one
///     data/lanes             the number of lanes, if there have been several (LaneDirectories.swift)
///     data/lane-1/           like lane-0, and with its own `LOCK`, `boots`, `peers` and `keys`
///
/// Nothing is modified before `recordBoot`, which is called after recovery has succeeded. A corrupt directory or
/// another node's directory is therefore left untouched, except that `acquire` creates an empty `LOCK` if there is
/// none, and that opening a device restores the second copies of its metadata.
package final class DataDirectory: LaneFiles {
  /// The directory of the lane's small files.
  let path: String
  let volume: any Volume
  let lane: LaneID
  package let pagesBytes: UInt64
  package private(set) var files: [JournalFile] = []
  private let pages: StoredFile
  private var segments: [UInt32: StoredFile] = [:]
  private var lock: File?
  /// Decrypts pages and log blocks. Must be set before anything other than the superblocks is read.
  var sealer: Sealer?
  private lazy var openedBlock = IOBuffer(count: JournalFormat.blockBytesMax)
  /// The ID of a data key that some data here is encrypted with, but that is not in the keyring.
  private var missingKey: UInt32?
  private var directoryID: UInt64 = 0
  /// The boot history, including the current boot.
  private var boots: Boots?
  /// Reads segments ahead during recovery. Nil if the kernel cannot provide another ring; reads are then synchronous.
  private lazy var reader: ParallelRead? = Self.makeReader()

  private var bootsPath: String { path + "/boots" }
  var peersPath: String { path + "/peers" }
  package let logPath: String

  /// Opens the node's volume, and lane 0 in it. `device` is the setting of that name.
  package convenience init(path: String, device: String? = nil, access: VolumeAccess = .write) throws(StartupError) {
    try Self.checkIsFormatted(path)
    let volume: any Volume
    do throws(VolumeError) { volume = try VolumeLocation(data: path).open(device: device, access: access) } catch {
      throw StartupError("\(error)")
    }
    try self.init(path: path, volume: volume, lane: LaneID(0))
  }

  init(path: String, volume: any Volume, lane: LaneID) throws(StartupError) {
    (self.path, self.volume, self.lane) = (LaneDirectories.path(of: lane, in: path), volume, lane)
    logPath = "\(path)/lane-\(lane.rawValue)/log"
    do throws(SystemError) { pages = try volume.open(.pages, of: lane) } catch { throw StartupError("\(error)") }
    pagesBytes = pages.byteCount
  }

  private static func checkIsFormatted(_ path: String) throws(StartupError) {
    let remedy =
      "create a cluster with `fscluster init`; if this node "
      + "lost its data, rejoin its cluster with `fscluster join --name NODE`"
    guard FileSystem.isDirectory(path) else { throw StartupError("data directory \(path) does not exist: \(remedy)") }
    do throws(SystemError) {
      let names = try FileSystem.contents(path)
      if names.isEmpty { throw SystemError("empty", path, code: 0) }
      let location = VolumeLocation(data: path)
      if !location.isInDirectory, !location.isOnDevice { throw SystemError("foreign", path, code: 0) }
    } catch {
      switch error.call {
      case "empty": throw StartupError("the data directory \(path) is empty: \(remedy)")
      case "foreign":
        throw StartupError("\(path) is not a FileStore data directory (it has no lane-0/pages): \(remedy)")
      default: throw StartupError("\(error)")
      }
    }
  }

  /// Throws if the directory requires a newer binary. Call it first, because any other file may have a newer format.
  func checkVersion(isIn range: VersionRange) throws(StartupError) {
    // `acquire` reports a file that exists but cannot be read.
    let versions = PeerMemory(file: (try? FileSystem.read(peersPath)) ?? []).versions
    do throws(OpenError) { try versions.check(isSupportedBy: range) } catch { throw startupError(error) }
  }

  /// Returns the directory's identity. Throws, without changing anything, if it belongs to another cluster or node.
  package func checkIdentity(
    cluster: [UInt8], clusterID: String, node: NodeID
  ) throws(StartupError) -> StoreIdentity {
    let found: StoreIdentity
    do throws(OpenError) { found = try readIdentity(self) } catch { throw startupError(error) }
    directoryID = found.directory
    guard found.cluster == cluster else {
      throw startupError(.anotherCluster(found: Hex.encode(found.cluster), expected: clusterID))
    }
    guard found.node == node else { throw startupError(.anotherNode(found: found.node, expected: node)) }
    return found
  }

  package func startupError(_ error: OpenError) -> StartupError {
    if let lost = missingKeyError { return lost }
    if case .journal(let journal) = error { return StartupError("data directory \(path): \(describe(journal))") }
    return StartupError("data directory \(path): \(error)")
  }

  /// The error to report if data was found that is encrypted with a missing key. An unreadable log looks like an empty
  /// one, so nothing may be written in that case, even if recovery otherwise succeeded.
  var missingKeyError: StartupError? {
    missingKey.map { key in
      StartupError(
        "data directory \(path): found data encrypted with data key \(keyName(key)), which is not in the "
          + "`keys` file; restore this directory's `keys` file from a backup")
    }
  }

  /// Locks the directory and assigns the boot number. Also syncs whatever a killed process left behind, because
  /// everything that recovery reads must be durable.
  package func acquire(_ identity: StoreIdentity) throws(StartupError) -> NumberedStart {
    do throws(SystemError) {
      let lock = try File(path + "/LOCK", [.write, .create])
      try lock.lock()
      self.lock = consume lock
      try listSegments()
      for file in files { try segments[file.file]?.synchronize() }
      return try numberBoot(identity)
    } catch {
      if error.isInUse { throw StartupError("data directory \(path): in use by another filestored") }
      throw StartupError("data directory \(path): \(error)")
    }
  }

  /// Durably records the boot, with the sequence of the last block that recovery `found`. Must be called before any
  /// peer learns of the boot and before its first write.
  package func recordBoot(found: UInt64) throws(StartupError) {
    boots?.noteFound(found)
    try writeBoots()
  }

  /// Records that the start block is durable; from now on, a log without it has lost a file. Must be called before the
  /// node accepts any input.
  package func noteOpened(_ start: OpenedStart) throws(StartupError) {
    boots?.noteOpened(start)
    try writeBoots()
  }

  private func writeBoots() throws(StartupError) {
    guard let boots else { preconditionFailure("the boot has been numbered") }
    do throws(SystemError) {
      try FileSystem.exchange(bootsPath, with: boots.encoded(), reserving: Boots.bytesMax)
    } catch {
      throw StartupError("data directory \(path): \(error)")
    }
  }

  private func numberBoot(_ identity: StoreIdentity) throws(SystemError) -> NumberedStart {
    let file = bootsPath
    var boots = Boots(directory: identity.directory)
    if FileSystem.exists(file) {
      do throws(DecodeError) { boots = try Boots(decoding: try readBytes(file)) } catch {
        throw SystemError("the boot history is corrupt: \(error.message)", file, code: EIO)
      }
      guard boots.directory == identity.directory else {
        throw SystemError("the boot history belongs to another directory", file, code: EINVAL)
      }
    }
    let peers = PeerMemory(file: FileSystem.exists(peersPath) ? try FileSystem.read(peersPath) : [])
    let start = boots.begin(nonce: Entropy.number(), peers: peers)
    self.boots = boots
    return start
  }

  private func readBytes(_ file: String) throws(DecodeError) -> [UInt8] {
    do throws(SystemError) { return try FileSystem.read(file) } catch { throw .invalid("\(error)") }
  }

  private func listSegments() throws(SystemError) {
    for number in try volume.segments(of: lane) {
      let open = try volume.open(.segment(number), of: lane)
      segments[number] = open
      files.append(JournalFile(file: number, bytes: open.byteCount))
    }
  }

  /// Removes incomplete segments. Called after recovery has succeeded.
  package func clean() { volume.removeIncompleteSegments(of: lane) }

  /// Closes the files that only recovery needed.
  package func endRecovery() {
    segments = [:]
    reader = nil
  }

  private static func makeReader() -> ParallelRead? {
    do throws(RingError) { return try ParallelRead() } catch { return nil }
  }

  // MARK: - LaneFiles

  package func read(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    guard let segment = segments[file] else { throw JournalReadError(errno: ENOENT) }
    try fill(target, from: segment, at: offset)
  }

  package func beginReading(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) -> Bool {
    guard let segment = segments[file], let reader else { return false }
    reader.begin(segment, at: offset, into: target)
    return true
  }

  package func finishReading() throws(JournalReadError) { try reader?.finish() }

  package func readPages(offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    try fill(target, from: pages, at: offset)
    for start in stride(from: 0, to: target.count, by: Store.pageBytes) {
      let page = UnsafeMutableRawBufferPointer(rebasing: target[start..<min(start + Store.pageBytes, target.count)])
      if offset + UInt64(start) >= 2 * UInt64(Store.pageBytes) { open(page) }
    }
  }

  private func open(_ page: UnsafeMutableRawBufferPointer) {
    note(SealedForm.page.keyID(of: UnsafeRawBufferPointer(page)))
    sealer?.openInPlace(.page, page)
  }

  private func note(_ keyID: UInt32?) {
    if let keyID, sealer?.holds(keyID) != true { missingKey = keyID }
  }

  package func opened(_ block: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    // Client data may look like a block, but it cannot contain the directory's ID.
    let isStale = sealer?.isFromDestroyedKey(sequence: JournalFormat.sequence(of: block)) ?? false
    if JournalFormat.directory(of: block) == directoryID, !isStale { note(SealedForm.block.keyID(of: block)) }
    guard let sealer else { return block }
    let target = UnsafeMutableRawBufferPointer(rebasing: openedBlock.memory.bytes[..<block.count])
    switch sealer.open(.block, block, into: target) {
    case .plain: return block
    case .opened: return UnsafeRawBufferPointer(target)
    case .rejected: return nil
    }
  }

  private func fill(
    _ target: UnsafeMutableRawBufferPointer, from file: StoredFile, at offset: UInt64
  ) throws(JournalReadError) {
    do throws(SystemError) { try file.read(into: target, at: offset) } catch {
      throw JournalReadError(errno: error.code)
    }
  }

  /// Describes why the log could not be opened, with the file and offset.
  private func describe(_ error: JournalError) -> String {
    switch error {
    case .damage(let damage):
      "the log is corrupt: \(describe(damage)). Nothing was changed; restore this node's data from its peers"
    case .foreign(let file, _, _): "\(LogFiles.name(of: file)) belongs to another data directory"
    case .unknownVersion(let file, let version):
      "\(LogFiles.name(of: file)) has unsupported format version \(version)"
    case .bootNotRaised(let file, let found):
      "\(LogFiles.name(of: file)) was written by boot \(found), which does not precede this one; is `boots` an old copy?"
    case .unreadable(let file, let offset, let errno):
      "\(LogFiles.name(of: file)) cannot be read at offset \(offset): \(systemText(errno))"
    }
  }

  func describe(_ damage: JournalDamage) -> String {
    "\(LogFiles.name(of: damage.file)) at offset \(damage.offset) (\(describe(damage.kind)))"
  }

  private func describe(_ kind: JournalDamage.Kind) -> String {
    switch kind {
    case .lostBlock: "a durable block is missing or has a bad checksum"
    case .malformed: "malformed record"
    case .lostEntries: "entries are missing"
    case .shortFile: "the file is truncated"
    case .missingFile: "the file is missing, and the log may continue in it"
    case .missingStart: "the start block of this node's last boot is missing"
    }
  }
}

/// The reason why a node failed to start, as one human-readable line. The process exits with status 1.
package struct StartupError: Error, Equatable, Sendable, CustomStringConvertible {
  package let description: String
  package init(_ description: String) { self.description = description }
}
