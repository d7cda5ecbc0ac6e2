import FSPrimitives
import FSRing
import Glibc

/// Keeps each lane's files in the data directory, as `lane-K/pages` and `lane-K/log/N.log`.
package final class DirectoryVolume: Volume {
  private let path: String
  /// Whether `open` uses O_DIRECT, which requires aligned reads.
  private let bypassesCache: Bool

  package init(_ path: String, bypassesCache: Bool = true) { (self.path, self.bypassesCache) = (path, bypassesCache) }

  func path(of file: LaneFile, in lane: LaneID) -> String { path + "/" + file.path(in: lane) }
  func logPath(of lane: LaneID) -> String { lanePath(of: lane) + "/log" }
  private func lanePath(of lane: LaneID) -> String { "\(path)/lane-\(lane.rawValue)" }

  package func lanes() throws(SystemError) -> [LaneID] {
    let numbers = try FileSystem.list(path).compactMap { name in
      UInt16(name.dropFirst(5)).flatMap { name == "lane-\($0)" ? $0 : nil }
    }
    return numbers.sorted().map { LaneID($0) }.filter { FileSystem.exists(path(of: .pages, in: $0)) }
  }

  package func addLane(_ lane: LaneID, pages: [UInt8]) throws(SystemError) {
    let pagesPath = path(of: .pages, in: lane)
    guard !FileSystem.exists(pagesPath) else { throw SystemError("create", pagesPath, code: EEXIST) }
    if !FileSystem.exists(lanePath(of: lane)) { try FileSystem.makeDirectory(lanePath(of: lane)) }
    // An interrupted removal may have left segments behind.
    try removeLog(of: lane)
    try FileSystem.makeDirectory(logPath(of: lane))
    for directory in [logPath(of: lane), lanePath(of: lane), path] { try FileSystem.synchronizeDirectory(directory) }
    try FileSystem.replace(pagesPath, with: pages)
  }

  /// The lane's directory remains, because it may hold small files.
  package func removeLane(_ lane: LaneID) throws(SystemError) {
    try FileSystem.remove(path(of: .pages, in: lane))
    try FileSystem.synchronizeDirectory(lanePath(of: lane))
    try removeLog(of: lane)
  }

  private func removeLog(of lane: LaneID) throws(SystemError) {
    let log = logPath(of: lane)
    guard FileSystem.exists(log) else { return }
    for name in try FileSystem.list(log) { try FileSystem.remove(log + "/" + name) }
    try FileSystem.removeDirectory(log)
  }

  package func segments(of lane: LaneID) throws(SystemError) -> [UInt32] {
    try FileSystem.list(logPath(of: lane)).compactMap(LaneFile.segmentNumber).sorted()
  }

  package func open(_ file: LaneFile, of lane: LaneID) throws(SystemError) -> StoredFile {
    try StoredFile(path(of: file, in: lane), bypassesCache ? .direct : .read)
  }

  package func removeIncompleteSegments(of lane: LaneID) {
    for name in (try? FileSystem.list(logPath(of: lane))) ?? [] where name.hasSuffix(".log.new") {
      try? FileSystem.remove(logPath(of: lane) + "/" + name)
    }
  }

  package func freeBytes() throws(SystemError) -> UInt64 { try FileSystem.freeBytes(path) }

  package func attach(_ lane: LaneID, to ring: Ring, options: StorageOptions) throws(SystemError) -> any LaneStorage {
    try DirectoryStorage(self, lane: lane, ring: ring, options: options)
  }
}

/// Changes the files of one lane with the operations of the file system.
private final class DirectoryStorage: LaneStorage {
  let features = StorageFeatures(interface: .files)
  private let volume: DirectoryVolume
  private let lane: LaneID
  private let ring: Ring
  private let options: StorageOptions
  private let pages: File
  private let logDirectory: File
  /// The size of the page file, all of which is allocated, and the size that it is growing to.
  private var pagesBytes: UInt64
  private var growingTo: UInt64 = 0
  private var maker: SegmentMaker?

  init(_ volume: DirectoryVolume, lane: LaneID, ring: Ring, options: StorageOptions) throws(SystemError) {
    let pages = try File(volume.path(of: .pages, in: lane), .write)
    let (pagesBytes, logDirectory) = (try pages.size(), volume.logPath(of: lane))
    self.logDirectory = try File(logDirectory, .directory)
    self.pages = pages
    self.pagesBytes = pagesBytes
    (self.volume, self.lane, self.ring, self.options) = (volume, lane, ring, options)
  }

  func channel(to file: LaneFile, _ options: FileChannel.Options) throws(SystemError) -> FileChannel {
    let flags: File.Options = options.contains(.durable) ? [.write, .direct, .durable] : [.write, .direct]
    return try StoredFile(volume.path(of: file, in: lane), flags).channel(on: ring)
  }

  func growPages(to bytes: UInt64) {
    growingTo = bytes
    ring.allocate(pages.descriptor, from: 0, count: bytes, token: options.growToken)
  }

  func shrinkPages(to bytes: UInt64) throws(SystemError) {
    try pages.resize(bytes)
    pagesBytes = bytes
  }

  func createSegment(_ number: UInt32, bytes: UInt64) throws(SystemError) {
    precondition(maker == nil, "one segment is created at a time")
    maker = try SegmentMaker(
      path: volume.path(of: .segment(number), in: lane), bytes: bytes, directory: logDirectory.descriptor, ring: ring,
      token: options.segmentToken)
    maker?.submit()
  }

  func removeSegment(_ number: UInt32) throws(SystemError) {
    try FileSystem.remove(volume.path(of: .segment(number), in: lane))
    // A file must not return after a crash, because its data key may have been destroyed by then.
    try FileSystem.synchronizeDirectory(volume.logPath(of: lane))
  }

  func completed(_ completion: Completion) -> [StorageEvent] {
    if completion.token == options.growToken { return [grown(completion)] }
    guard let maker else { preconditionFailure("a segment is being created") }
    switch maker.advance(completion.result) {
    case .inProgress: return []
    case .complete:
      self.maker = nil
      return [.segmentCreated(errno: nil)]
    case .failed(let errno):
      self.maker = nil
      maker.discard()
      return [.segmentCreated(errno: errno)]
    }
  }

  /// After a failure, any partial allocation is released, because others need that space too.
  private func grown(_ completion: Completion) -> StorageEvent {
    guard completion.isFailure else {
      pagesBytes = max(pagesBytes, growingTo)
      return .pagesGrown(errno: nil)
    }
    // If this fails, the next attempt reuses the allocated space.
    try? pages.resize(pagesBytes)
    return .pagesGrown(errno: completion.code)
  }
}
