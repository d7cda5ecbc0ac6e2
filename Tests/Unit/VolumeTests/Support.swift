import FSPrimitives
import FSRing
import Foundation
import Testing

@testable import FSVolume

let owner = DeviceOwner(cluster: Array(1...16), node: NodeID(3))
let deviceID: UInt64 = 0x1122_3344_5566_7788
let (lane0, lane1) = (LaneID(0), LaneID(1))
let firstPages = [UInt8](repeating: 7, count: 8192)

/// Returns a new volume with lane 0, which takes two extents. The label takes another one.
func formatted(_ device: MemoryDevice) throws -> DeviceVolume {
  let volume = try DeviceVolume(formatting: device, id: deviceID, owner: owner)
  try volume.addLane(lane0, pages: firstPages)
  return volume
}

func reopened(_ device: MemoryDevice, repairs: Bool = true) throws(VolumeError) -> DeviceVolume {
  try DeviceVolume(opening: device, id: deviceID, repairs: repairs)
}

extension Volume {
  func bytes(_ file: LaneFile, of lane: LaneID, at offset: UInt64 = 0, count: Int) throws -> [UInt8] {
    let buffer = AlignedBuffer(count: count)
    try open(file, of: lane).read(into: buffer.bytes, at: offset)
    return Array(buffer.bytes)
  }

  /// Describes every file: its size, and the checksums of its first block and, for a segment, its last.
  func summary() throws -> [String] {
    try lanes().flatMap { lane in
      try files(of: lane).map { file in
        let size = try open(file, of: lane).byteCount
        let sums = try [0, file == .pages ? 0 : size - 4096].map {
          crc32c(try bytes(file, of: lane, at: $0, count: 4096))
        }
        return "\(file.path(in: lane)) \(size) \(sums)"
      }
    }
  }
}

/// The event loop of one lane.
final class Driver: FaultLayer {
  static let (growToken, segmentToken, manifestToken, transferToken): (UInt64, UInt64, UInt64, UInt64) = (1, 2, 3, 4)

  let ring: Ring
  let storage: any LaneStorage
  /// Returns the errno with which an operation fails.
  var failure: (RingOperation, _ token: UInt64) -> Int32? = { _, _ in nil }

  init(_ volume: any Volume, _ lane: LaneID = lane0, emulated: Bool = true) throws {
    ring = try Ring(entries: 8, emulated: emulated)
    let options = StorageOptions(
      growToken: Self.growToken, segmentToken: Self.segmentToken, manifestToken: Self.manifestToken,
      allowsPolling: false)
    storage = try volume.attach(lane, to: ring, options: options)
  }

  func decide(_ operation: RingOperation, descriptor: Int32, token: UInt64, count: Int) -> Int32? {
    failure(operation, token).map { -$0 }
  }

  /// Handles completions until `count` events have occurred and no further completion is ready.
  @discardableResult
  func run(events count: Int = 0) -> [StorageEvent] {
    ring.faults = self
    defer { ring.faults = nil }
    var events: [StorageEvent] = []
    let deadline = ring.now() + .seconds(120)
    while true {
      let completions = Array(ring.wait(until: events.count < count ? deadline : .zero))
      if completions.isEmpty, events.count >= count || ring.now() >= deadline { return events }
      events += completions.flatMap(storage.completed)
    }
  }

  func grow(to bytes: UInt64) -> [StorageEvent] {
    ring.faults = self
    storage.growPages(to: bytes)
    return run(events: 1)
  }

  func create(_ segment: UInt32, bytes: UInt64) throws -> [StorageEvent] {
    ring.faults = self
    try storage.createSegment(segment, bytes: bytes)
    return run(events: 1)
  }

  func finish(_ transfer: Transfer) -> Transfer.Outcome {
    var transfer = transfer
    while true {
      transfer.submit(to: ring, token: Self.transferToken)
      var completion: Completion?
      while completion == nil { completion = ring.wait(until: nil).first }
      if let completion, case let outcome = transfer.advance(completion.result), outcome != .inProgress {
        return outcome
      }
    }
  }

  func write(_ bytes: [UInt8], to file: LaneFile, at offset: UInt64) throws {
    let buffer = AlignedBuffer(count: bytes.count)
    buffer.bytes.copyBytes(from: bytes)
    let outcome = finish(Transfer(writing: buffer.readOnly, to: try storage.channel(to: file, .durable), at: offset))
    #expect(outcome == .complete)
  }
}

/// Runs `body` with a new data directory that has lane 0. It is in /var/tmp because /tmp may not support O_DIRECT.
func withDataDirectory(_ body: (String) throws -> Void) throws {
  let path = "/var/tmp/filestore-volume-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
  try FileSystem.makeDirectory(path)
  defer { try? FileManager.default.removeItem(atPath: path) }
  try DirectoryVolume(path).addLane(lane0, pages: firstPages)
  try body(path)
}

func message(of body: () throws -> Void) -> String {
  do { try body() } catch { return "\(error)" }
  return "no error"
}
