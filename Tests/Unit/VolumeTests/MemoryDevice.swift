import FSPrimitives
import FSRing
import Glibc
import Testing

@testable import FSVolume

/// A device with a volatile cache, which keeps the history of its writes. Unwritten space holds stale data.
final class MemoryDevice: DeviceMedium, @unchecked Sendable {
  enum Operation {
    case write(offset: UInt64, bytes: [UInt8], isDurable: Bool)
    case flush
  }

  /// What a power failure does to the writes that are not durable.
  enum Crash: CaseIterable { case cacheSurvives, cacheIsLost, nextWriteIsTorn }

  static let stale: UInt8 = 0xA5
  static let transferBytesMax = 128 << 10

  let path = "/dev/test"
  let byteCount: UInt64
  private let lock = Condition()
  private var operations: [Operation]

  init(extents: UInt64, history: [Operation] = []) { (byteCount, operations) = (extents * Extent.bytes, history) }

  var history: [Operation] { lock.withLock { operations } }

  /// Returns the device as it would be after a power failure that follows its first `count` operations.
  func crashed(after count: Int, _ crash: Crash) -> MemoryDevice {
    let history = history
    let flushed = history[..<count].lastIndex { if case .flush = $0 { true } else { false } } ?? -1
    var kept = history[..<count].enumerated().filter { index, operation in
      guard crash != .cacheSurvives, case .write(_, _, let isDurable) = operation else { return true }
      return isDurable || index < flushed
    }.map(\.element)
    if crash == .nextWriteIsTorn, count < history.count, case .write(let offset, let bytes, _) = history[count] {
      kept.append(
        .write(offset: offset, bytes: Array(bytes.prefix(24)) + [UInt8](repeating: 0xEE, count: 488), isDurable: true))
    }
    return MemoryDevice(extents: byteCount / Extent.bytes, history: kept + [.flush])
  }

  func flipBit(at offset: UInt64) {
    var byte: UInt8 = 0
    withUnsafeMutableBytes(of: &byte) { read(into: $0, at: offset) }
    append(.write(offset: offset, bytes: [byte ^ 1], isDurable: true))
  }

  func append(_ operation: Operation) { lock.withLock { operations.append(operation) } }

  func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) {
    buffer.initializeMemory(as: UInt8.self, repeating: Self.stale)
    for case .write(let start, let bytes, _) in history {
      let (from, to) = (max(start, offset), min(start + UInt64(bytes.count), offset + UInt64(buffer.count)))
      guard from < to else { continue }
      bytes.withUnsafeBytes {
        let source = UnsafeRawBufferPointer(rebasing: $0[Int(from - start)..<Int(to - start)])
        UnsafeMutableRawBufferPointer(rebasing: buffer[Int(from - offset)...]).copyMemory(from: source)
      }
    }
  }

  func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) { write(bytes, at: offset, durably: false) }

  fileprivate func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, durably: Bool) {
    #expect(offset % 4096 == 0 && bytes.count % 4096 == 0 && offset + UInt64(bytes.count) <= byteCount)
    append(.write(offset: offset, bytes: Array(bytes), isDurable: durably))
  }

  func flush() { append(.flush) }
  func makeQueue(on ring: Ring) -> any IOQueue { MemoryQueue(self, ring) }

  func makeQueues(on ring: Ring, allowsPolling: Bool) -> DeviceQueues {
    let queue = makeQueue(on: ring)
    return DeviceQueues(ordinary: queue, urgent: queue, features: StorageFeatures(interface: .blockDevice))
  }
}

/// Performs each operation at once, even if the ring's fault layer then reports a failure.
private final class MemoryQueue: IOQueue {
  private let device: MemoryDevice
  private let ring: Ring
  let transferBytesMax = MemoryDevice.transferBytesMax

  init(_ device: MemoryDevice, _ ring: Ring) { (self.device, self.ring) = (device, ring) }

  func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, token: UInt64) {
    #expect(buffer.count <= transferBytesMax)
    device.read(into: buffer, at: offset)
    ring.post(Int32(buffer.count), token: token, as: .read)
  }

  func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, durably: Bool, token: UInt64) {
    #expect(bytes.count <= transferBytesMax)
    device.write(bytes, at: offset, durably: durably)
    ring.post(Int32(bytes.count), token: token, as: .write)
  }

  func flush(token: UInt64) {
    device.flush()
    ring.post(0, token: token, as: .synchronize)
  }

  func outcome(of result: Int32, count: Int) -> Int32 { result }
}
