import FSPrimitives
import FSRing
import Glibc

/// A device: a medium of fixed size that is written in place.
package protocol DeviceMedium: Medium {
  var byteCount: UInt64 { get }
  /// Writes whole blocks of 4096 bytes from aligned memory. They are durable after `flush`. Blocks.
  func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(SystemError)
  /// Returns the fastest queues that work on `ring`. May block to test them.
  func makeQueues(on ring: Ring, allowsPolling: Bool) -> DeviceQueues
}

package struct DeviceQueues {
  let ordinary: any IOQueue
  /// The same as `ordinary`, unless it is polled.
  let urgent: any IOQueue
  let features: StorageFeatures
}

/// Keeps the files of all lanes in the extents of a raw device.
///
///     label ─┬─► manifest of lane 0 ─► extents of its page file and segments
///            └─► manifest of lane 1 ─► …
///
/// Each lane writes only its own manifest, so lanes never wait for each other's I/O. They share only the set of free
/// extents, in memory and under a lock that is never held during I/O.
///
/// **Invariants.** An extent belongs to at most one file. It becomes free only after both copies of the record that
/// referred to it have been replaced. Only one thread at a time adds or removes lanes.
final class DeviceVolume: Volume, @unchecked Sendable {
  /// A lane's manifest as of its last completed update.
  struct Lane {
    let extent: Extent
    var generation: UInt64
    var manifest: LaneManifest
  }

  let medium: any DeviceMedium
  let id: UInt64
  private let owner: DeviceOwner
  private let lock = Condition()
  // The lock protects the properties below.
  private var labelGeneration: UInt64
  private var laneTable: [LaneID: Lane] = [:]
  private var free: FreeExtents

  /// Writes a label without lanes. Whatever the device held is lost.
  init(formatting medium: any DeviceMedium, id: UInt64, owner: DeviceOwner) throws(SystemError) {
    (self.medium, self.id, self.owner) = (medium, id, owner)
    free = FreeExtents(deviceBytes: medium.byteCount)
    labelGeneration = 0
    try writeLabel(lanes: [:])
  }

  /// Reads the metadata of the device with `id`. With `repairs`, which is required for any change, it also makes the
  /// two copies of each record equal.
  init(opening medium: any DeviceMedium, id: UInt64, repairs: Bool) throws(VolumeError) {
    let label = try Self.label(of: medium, id: id)
    (self.medium, self.id, owner) = (medium, id, label.value.owner)
    free = FreeExtents(deviceBytes: medium.byteCount)
    labelGeneration = label.record.generation
    var manifests: [FoundRecord<LaneManifest>] = []
    for entry in label.value.lanes { manifests.append(try load(entry)) }
    guard repairs else { return }
    try VolumeError.wrapping { () throws(SystemError) in
      // The last writes of a killed process may still be in the device's cache.
      try medium.flush()
      try label.repair(on: medium)
      for manifest in manifests { try manifest.repair(on: medium) }
    }
  }

  private static let rebuildHint = "Check that this is the node's device. If its data is lost, rebuild the node."

  private static func label(of medium: any DeviceMedium, id: UInt64) throws(VolumeError) -> FoundRecord<DeviceLabel> {
    switch DeviceLabel.read(from: medium) {
    case .success(let label) where label.record.device == id: return label
    case .success(let label):
      throw VolumeError(
        "\(medium.path) belongs to another data directory, of \(label.value.owner)",
        hint: "Device names can change at a reboot; use a path in /dev/disk/by-id.")
    case .failure(let problem):
      throw VolumeError("the FileStore label of \(medium.path) \(problem)", hint: rebuildHint)
    }
  }

  private func load(_ entry: DeviceLabel.Entry) throws(VolumeError) -> FoundRecord<LaneManifest> {
    let subject = "the manifest of lane \(entry.lane.rawValue) on \(medium.path)"
    let found: FoundRecord<LaneManifest>
    do throws(MirroredRecord.Problem) {
      found = try LaneManifest.read(from: medium, in: entry.manifest).get()
      guard found.record.device == id, found.value.lane == entry.lane else { throw .absent }
    } catch { throw VolumeError("\(subject) \(error)", hint: Self.rebuildHint) }
    guard free.claim([entry.manifest] + found.value.extents) else {
      throw VolumeError(
        "\(subject) refers to space that is used twice or is beyond the end of the device",
        hint: "If the device was made smaller, restore its size. Otherwise rebuild the node.")
    }
    laneTable[entry.lane] = Lane(extent: entry.manifest, generation: found.record.generation, manifest: found.value)
    return found
  }

  /// Returns the space that lanes with files of these sizes occupy, including the metadata.
  static func bytesNeeded(lanes: Int, fileSizes: [UInt64]) -> UInt64 {
    UInt64(1 + lanes + fileSizes.map(Extent.count).reduce(0, +)) * Extent.bytes
  }

  // MARK: Lanes

  func lanes() -> [LaneID] { lock.withLock { laneTable.keys.sorted { $0.rawValue < $1.rawValue } } }

  func addLane(_ lane: LaneID, pages: [UInt8]) throws(SystemError) {
    try addLane(lane, files: [(.pages, UInt64(pages.count))]) { _, offset, target in
      target.copyBytes(from: pages[Int(offset)..<Int(offset) + target.count])
    }
  }

  /// Like `addLane(_:pages:)`, but with all files that the lane has in `source`.
  func addLane(_ lane: LaneID, copiedFrom source: some Volume) throws(SystemError) {
    var files: [(LaneFile, UInt64)] = []
    for file in try source.files(of: lane) { files.append((file, try source.open(file, of: lane).byteCount)) }
    try addLane(lane, files: files) { file, offset, target throws(SystemError) in
      try source.open(file, of: lane).read(into: target, at: offset)
    }
  }

  private func addLane(
    _ lane: LaneID, files: [(file: LaneFile, byteCount: UInt64)],
    read: (LaneFile, UInt64, UnsafeMutableRawBufferPointer) throws(SystemError) -> Void
  ) throws(SystemError) {
    guard !lanes().contains(lane) else { throw SystemError("create", name(of: .pages, in: lane), code: EEXIST) }
    guard var extents = allocate(1 + files.map { Extent.count(for: $0.byteCount) }.reduce(0, +))?[...] else {
      throw SystemError("create", name(of: .pages, in: lane), code: ENOSPC)
    }
    // After a failed write, the extents stay allocated until the device is reopened, because the label may list them.
    var added = Lane(
      extent: extents.removeFirst(), generation: 1,
      manifest: LaneManifest(lane: lane, pages: LaneManifest.Entry(byteCount: 0, extents: [])))
    let buffer = AlignedBuffer(count: Int(Extent.bytes))
    for (file, byteCount) in files {
      let entry = LaneManifest.Entry(byteCount: byteCount, extents: Array(extents.prefix(Extent.count(for: byteCount))))
      extents.removeFirst(entry.extents.count)
      for (extent, offset) in zip(entry.extents, stride(from: 0, to: byteCount, by: Int(Extent.bytes))) {
        let count = Int(min(Extent.bytes, byteCount - offset))
        try read(file, offset, UnsafeMutableRawBufferPointer(rebasing: buffer.bytes[..<count]))
        try medium.write(UnsafeRawBufferPointer(rebasing: buffer.readOnly[..<wholeBlocks(count)]), at: extent.offset)
      }
      switch file {
      case .pages: added.manifest.pages = entry
      case .segment(let number): added.manifest.segments[number] = entry
      }
    }
    try record(of: added).write(to: medium, in: added.extent)
    try writeLabel(lanes: lock.withLock { laneTable }.merging([lane: added]) { $1 })
    lock.withLock { laneTable[lane] = added }
  }

  func removeLane(_ lane: LaneID) throws(SystemError) {
    let removed = try state(of: lane)
    try writeLabel(lanes: lock.withLock { laneTable }.filter { $0.key != lane })
    lock.withLock { laneTable[lane] = nil }
    release([removed.extent] + removed.manifest.extents)
  }

  private func writeLabel(lanes: [LaneID: Lane]) throws(SystemError) {
    let entries = lanes.map { DeviceLabel.Entry(lane: $0, manifest: $1.extent) }
    let label = DeviceLabel(owner: owner, lanes: entries.sorted { $0.lane.rawValue < $1.lane.rawValue })
    let generation = lock.withLock {
      labelGeneration += 1
      return labelGeneration
    }
    try MirroredRecord(kind: .label, device: id, generation: generation, payload: label.encoded())
      .write(to: medium, in: DeviceLabel.extent)
  }

  // MARK: Files

  func segments(of lane: LaneID) throws(SystemError) -> [UInt32] { try state(of: lane).manifest.segments.keys.sorted() }

  func open(_ file: LaneFile, of lane: LaneID) throws(SystemError) -> StoredFile {
    guard let entry = try state(of: lane).manifest[file] else { throw missing(file, in: lane) }
    return StoredFile(medium, byteCount: entry.byteCount, extents: entry.extents)
  }

  /// An incomplete segment is in no manifest, so its extents are already free.
  func removeIncompleteSegments(of lane: LaneID) {}

  func freeBytes() -> UInt64 { UInt64(lock.withLock { free.count }) * Extent.bytes }

  func attach(_ lane: LaneID, to ring: Ring, options: StorageOptions) throws(SystemError) -> any LaneStorage {
    DeviceStorage(self, lane: try state(of: lane), ring: ring, options: options)
  }

  private func state(of lane: LaneID) throws(SystemError) -> Lane {
    guard let state = lock.withLock({ laneTable[lane] }) else { throw missing(.pages, in: lane) }
    return state
  }

  private func name(of file: LaneFile, in lane: LaneID) -> String { "\(file.path(in: lane)) on \(medium.path)" }

  // MARK: For DeviceStorage

  func missing(_ file: LaneFile, in lane: LaneID) -> SystemError {
    SystemError("open", name(of: file, in: lane), code: ENOENT)
  }

  func record(of lane: Lane) -> MirroredRecord {
    MirroredRecord(kind: .manifest, device: id, generation: lane.generation, payload: lane.manifest.encoded())
  }

  /// Returns nil if the device has too little free space.
  func allocate(_ count: Int) -> [Extent]? { lock.withLock { free.take(count) } }
  func release(_ extents: [Extent]) { lock.withLock { free.release(extents) } }
  /// Notes that both copies of a lane's manifest have been written.
  func noteDurable(_ lane: Lane) { lock.withLock { laneTable[lane.manifest.lane] = lane } }
}
