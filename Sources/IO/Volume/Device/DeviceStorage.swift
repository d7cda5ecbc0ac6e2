import FSRing
import Glibc

/// Changes the files of one lane on a device, without blocking its event loop.
///
///     grow       allocate ──────────────────────► manifest ─► event
///     create     allocate ─► zeros ─► flush ────► manifest ─► event
///     shrink, remove ───────────────────────────► manifest ─► the extents become free
///
/// A change is made in memory first. One update of the manifest is in flight at a time, and covers all earlier changes.
/// After a failed update, the state on the device is unknown, so all further changes fail with EIO.
final class DeviceStorage: LaneStorage {
  /// What follows once some changes are durable.
  private struct Consequences {
    var events: [StorageEvent] = []
    /// Files, and ends of the page file, that are no longer in the manifest.
    var removed: [StoredFile] = []

    var isEmpty: Bool { events.isEmpty && removed.isEmpty }
  }

  private struct Update {
    let lane: DeviceVolume.Lane
    let buffer: IOBuffer
    let consequences: Consequences
    /// The writes of the copies that are not durable yet.
    var writes: [Transfer]
  }

  private struct Creation {
    enum Step {
      case allocating
      case filling(FileChannel, ZeroFill)
      case flushing(FileChannel)
    }

    let number: UInt32
    let byteCount: UInt64
    var step = Step.allocating
  }

  private let volume: DeviceVolume
  private let ring: Ring
  private let options: StorageOptions
  private let queues: DeviceQueues
  private let manifestChannel: FileChannel
  /// The manifest of the last update that has begun.
  private var lane: DeviceVolume.Lane
  private let pages: StoredFile
  private var segments: [UInt32: StoredFile]
  private var growingTo: UInt64 = 0
  private var creation: Creation?
  /// The consequences of the changes that no update covers yet.
  private var waiting = Consequences()
  private var update: Update?
  private var hasFailed = false

  init(_ volume: DeviceVolume, lane: DeviceVolume.Lane, ring: Ring, options: StorageOptions) {
    (self.volume, self.lane, self.ring, self.options) = (volume, lane, ring, options)
    let medium = volume.medium
    queues = medium.makeQueues(on: ring, allowsPolling: options.allowsPolling)
    let manifest = StoredFile(medium, byteCount: Extent.bytes, extents: [lane.extent])
    manifestChannel = FileChannel(manifest, queue: queues.ordinary, writesDurably: true)
    pages = StoredFile(medium, byteCount: lane.manifest.pages.byteCount, extents: lane.manifest.pages.extents)
    segments = lane.manifest.segments.mapValues { StoredFile(medium, byteCount: $0.byteCount, extents: $0.extents) }
  }

  var features: StorageFeatures { queues.features }

  func channel(to file: LaneFile, _ options: FileChannel.Options) throws(SystemError) -> FileChannel {
    let stored: StoredFile? = if case .segment(let number) = file { segments[number] } else { pages }
    guard let stored else { throw volume.missing(file, in: lane.manifest.lane) }
    let queue = options.contains(.urgent) ? queues.urgent : queues.ordinary
    return FileChannel(stored, queue: queue, writesDurably: options.contains(.durable))
  }

  func completed(_ completion: Completion) -> [StorageEvent] {
    var events: [StorageEvent] = []
    if completion.token == options.manifestToken {
      events = advanceUpdate(completion.result)
    } else if completion.token == options.growToken {
      if let errno = completion.isFailure ? completion.code : extendPages() { events = [.pagesGrown(errno: errno)] }
    } else if let errno = advanceCreation(completion.result) {
      events = [.segmentCreated(errno: errno)]
    }
    startUpdate()
    return events
  }

  // MARK: The page file

  /// The allocation waits for a posted completion, so that injected faults apply to it.
  func growPages(to bytes: UInt64) {
    growingTo = bytes
    ring.post(0, token: options.growToken, as: .allocate)
  }

  /// Returns the errno if the file cannot grow.
  private func extendPages() -> Int32? {
    let (byteCount, old) = (max(growingTo, pages.byteCount), pages.extents ?? [])
    guard let added = volume.allocate(Extent.count(for: byteCount) - old.count) else { return ENOSPC }
    let extents = old + added
    guard extents.count <= LaneManifest.pageRunsMax || extents.runs.count <= LaneManifest.pageRunsMax else {
      volume.release(added)
      return ENOSPC
    }
    (pages.byteCount, pages.extents) = (byteCount, extents)
    waiting.events.append(.pagesGrown(errno: nil))
    return nil
  }

  func shrinkPages(to bytes: UInt64) {
    guard bytes < pages.byteCount, let extents = pages.extents else { return }
    let kept = Extent.count(for: bytes)
    (pages.byteCount, pages.extents) = (bytes, Array(extents[..<kept]))
    waiting.removed.append(StoredFile(volume.medium, byteCount: 0, extents: Array(extents[kept...])))
    startUpdate()
  }

  // MARK: Segments

  func createSegment(_ number: UInt32, bytes: UInt64) {
    precondition(creation == nil, "one segment is created at a time")
    creation = Creation(number: number, byteCount: bytes)
    ring.post(0, token: options.segmentToken, as: .allocate)
  }

  /// Handles a completion and submits the next operation. Returns the errno if the creation has failed.
  private func advanceCreation(_ result: Int32) -> Int32? {
    guard var creation = creation.take() else { preconditionFailure("a segment is being created") }
    switch creation.step {
    case .allocating:
      guard result == 0 else { return -result }
      guard let extents = volume.allocate(Extent.count(for: creation.byteCount)) else { return ENOSPC }
      let file = StoredFile(volume.medium, byteCount: creation.byteCount, extents: extents)
      // Until a manifest lists the file, abandoning it frees its extents.
      file.releaseExtents = volume.release
      let channel = FileChannel(file, queue: queues.ordinary, writesDurably: false)
      creation.step = write(ZeroFill(channel, byteCount: creation.byteCount), to: channel)
    case .filling(let channel, var fill):
      switch fill.advance(result) {
      case .failed(let errno): return errno
      case .inProgress: creation.step = write(fill, to: channel)
      case .complete:
        channel.synchronize(token: options.segmentToken)
        creation.step = .flushing(channel)
      }
    case .flushing(let channel):
      if let errno = channel.synchronizationError(result) { return errno }
      channel.file.releaseExtents = nil
      if let replaced = segments.updateValue(channel.file, forKey: creation.number) { waiting.removed.append(replaced) }
      waiting.events.append(.segmentCreated(errno: nil))
      return nil
    }
    self.creation = creation
    return nil
  }

  private func write(_ fill: ZeroFill, to channel: FileChannel) -> Creation.Step {
    var fill = fill
    fill.submit(to: ring, token: options.segmentToken)
    return .filling(channel, fill)
  }

  func removeSegment(_ number: UInt32) throws(SystemError) {
    guard let file = segments.removeValue(forKey: number) else {
      throw volume.missing(.segment(number), in: lane.manifest.lane)
    }
    waiting.removed.append(file)
    startUpdate()
  }

  // MARK: The manifest

  private func startUpdate() {
    guard update == nil, !waiting.isEmpty else { return }
    func entry(_ file: StoredFile) -> LaneManifest.Entry {
      LaneManifest.Entry(byteCount: file.byteCount, extents: file.extents ?? [])
    }
    lane.generation += 1
    (lane.manifest.pages, lane.manifest.segments) = (entry(pages), segments.mapValues(entry))
    let buffer = volume.record(of: lane).encoded()
    let writes = MirroredRecord.copyOffsets.map {
      Transfer(writing: buffer.memory.readOnly, to: manifestChannel, at: $0)
    }
    update = Update(lane: lane, buffer: buffer, consequences: exchange(&waiting, with: Consequences()), writes: writes)
    // Another write could tear the only intact copy.
    guard !hasFailed else { return ring.post(-EIO, token: options.manifestToken) }
    writes[0].submit(to: ring, token: options.manifestToken)
  }

  private func advanceUpdate(_ result: Int32) -> [StorageEvent] {
    guard var update = update.take() else { preconditionFailure("an update in flight completed") }
    switch update.writes[0].advance(result) {
    case .inProgress: break
    case .complete: update.writes.removeFirst()
    case .failed:
      hasFailed = true
      return update.consequences.events.map { event in
        if case .pagesGrown = event { .pagesGrown(errno: EIO) } else { .segmentCreated(errno: EIO) }
      }
    }
    if let next = update.writes.first {
      next.submit(to: ring, token: options.manifestToken)
      self.update = update
      return []
    }
    volume.noteDurable(update.lane)
    // A read may still be in flight on a removed segment, so its extents become free with the last reference.
    for file in update.consequences.removed { file.releaseExtents = volume.release }
    return update.consequences.events
  }
}
