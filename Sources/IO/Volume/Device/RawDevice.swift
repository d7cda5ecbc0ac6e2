import FSCLinux
import FSPrimitives
import FSRing
import Glibc

/// An open block device, or the character device of an NVMe namespace (`/dev/ngXnY`).
///
/// A namespace is opened together with its block device. That one holds the claim, which keeps out file systems and
/// other nodes, and serves the blocking calls. Only the event loop's operations use passthrough.
package final class RawDevice: DeviceMedium {
  /// How long to wait for a claim. The kernel releases that of a killed node only after its last operation.
  private static let claimTimeout = Nanoseconds.seconds(5)

  private let block: FileMedium
  private let namespace: Result<NVMeNamespace, VolumeError>?
  private let offersPolling: Bool
  package let byteCount: UInt64
  /// The path of the block device.
  package var path: String { block.path }

  /// Returns whether `path` is a character device, for which the ring needs large entries.
  package static func needsLargeEntries(_ path: String) -> Bool {
    var status = stat()
    return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFCHR
  }

  package init(_ path: String, access: VolumeAccess) throws(VolumeError) {
    var status = stat()
    guard stat(path, &status) == 0 else { throw VolumeError("\(SystemError("stat", path))") }
    let isCharacter = status.st_mode & S_IFMT == S_IFCHR
    guard let blockPath = status.st_mode & S_IFMT == S_IFBLK ? path : isCharacter ? Sysfs.blockDevice(of: status) : nil
    else {
      throw VolumeError(
        "\(path) is neither a block device nor an NVMe namespace",
        hint: "Specify a device such as /dev/sdb, /dev/nvme0n1 or /dev/ng0n1.")
    }
    let block = try Self.open(blockPath, access: access)
    let (size, blockBytes) = (fs_device_bytes(block.file.descriptor), Int(fs_sector_size(block.file.descriptor)))
    guard size >= 0, blockBytes > 0, fstat(block.file.descriptor, &status) == 0 else {
      throw VolumeError("\(SystemError("ioctl", blockPath))")
    }
    guard blockBytes <= 4096 else {
      throw VolumeError("\(blockPath) has logical blocks of \(blockBytes) bytes, but at most 4096 are supported")
    }
    let limits = Sysfs.queueLimits(of: status)
    self.block = block
    byteCount = UInt64(size)
    offersPolling = limits.offersPolling
    namespace =
      isCharacter && access == .write
      ? NVMeNamespace.open(path, of: block, blockBytes: blockBytes, transferBytesMax: limits.transferBytesMax) : nil
  }

  private static func open(_ path: String, access: VolumeAccess) throws(VolumeError) -> FileMedium {
    let options: File.Options =
      switch access {
      case .peek: [.direct]
      case .read: [.direct, .exclusive]
      case .write: [.direct, .exclusive, .write]
      }
    let deadline = bootTime() + claimTimeout
    while true {
      do throws(SystemError) { return try FileMedium(path, options) } catch {
        guard error.code == EBUSY else { throw VolumeError("\(error)") }
      }
      guard bootTime() < deadline else {
        throw VolumeError(
          "\(path) is in use", hint: "It is mounted, or belongs to a running node, a RAID array or a volume group.")
      }
      usleep(20_000)
    }
  }

  /// Accepts any buffer and range; unaligned ones are read through a copy.
  package func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(SystemError) {
    let lead = Int(offset % 4096)
    guard (lead | buffer.count | Int(bitPattern: buffer.baseAddress)) % 4096 != 0 else {
      return try block.read(into: buffer, at: offset)
    }
    let aligned = AlignedBuffer(count: wholeBlocks(lead + buffer.count))
    try block.read(into: aligned.bytes, at: offset - UInt64(lead))
    buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: aligned.readOnly[lead..<lead + buffer.count]))
  }

  package func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(SystemError) {
    try block.file.write(bytes, at: offset)
  }

  package func flush() throws(SystemError) { try block.flush() }
  package func makeQueue(on ring: Ring) -> any IOQueue { block.makeQueue(on: ring) }

  package func makeQueues(on ring: Ring, allowsPolling: Bool) -> DeviceQueues {
    guard let namespace else { return blockQueues(on: ring, passthroughProblem: nil) }
    switch namespace {
    case .failure(let error): return blockQueues(on: ring, passthroughProblem: error.message)
    case .success(let namespace):
      if let problem = problem(with: namespace, polled: false, like: ring) {
        return blockQueues(on: ring, passthroughProblem: problem)
      }
      let canPoll = allowsPolling && offersPolling && problem(with: namespace, polled: true, like: ring) == nil
      let polled = canPoll ? ring.startPolling().map(namespace.makeQueue) : nil
      let ordinary = namespace.makeQueue(on: ring)
      return DeviceQueues(
        ordinary: ordinary, urgent: polled ?? ordinary,
        features: StorageFeatures(interface: .passthrough, isPolled: polled != nil))
    }
  }

  /// The block layer is never polled (Docs/Decisions/0069).
  private func blockQueues(on ring: Ring, passthroughProblem: String?) -> DeviceQueues {
    let queue = block.makeQueue(on: ring)
    return DeviceQueues(
      ordinary: queue, urgent: queue,
      features: StorageFeatures(interface: .blockDevice, passthroughProblem: passthroughProblem))
  }

  /// Reads the label by passthrough, and returns why that does not work. It uses a ring of its own, because
  /// `ring` may have other operations in flight.
  private func problem(with namespace: NVMeNamespace, polled: Bool, like ring: Ring) -> String? {
    guard ring.hasLargeEntries else { return "it needs io_uring and Linux 5.19 or newer" }
    guard let probe = try? Ring(entries: 8, emulated: false, largeEntries: true), probe.hasLargeEntries,
      let target = polled ? probe.startPolling() : probe
    else { return "a ring could not be created" }
    let (found, expected) = (IOBuffer(count: 4096), IOBuffer(count: 4096))
    defer { withExtendedLifetime((found, expected)) {} }
    let channel = FileChannel(
      StoredFile(self, byteCount: byteCount, extents: nil), queue: namespace.makeQueue(on: target), writesDurably: false
    )
    var transfer = Transfer(reading: found.memory.bytes, from: channel, at: 0)
    transfer.submit(to: probe, token: 0)
    while true {
      guard let completion = probe.wait(until: nil).first else { continue }
      switch transfer.advance(completion.result) {
      case .complete:
        try? read(into: expected.memory.bytes, at: 0)
        return found.memory.bytes.elementsEqual(expected.memory.bytes) ? nil : "a test read returned other data"
      case .inProgress: return "a test read was interrupted"
      case .failed(let errno): return "a test read failed: \(systemText(errno))"
      }
    }
  }
}

/// What the kernel reports about devices in /sys.
private enum Sysfs {
  private static func directory(of device: stat, kind: String) -> String {
    "/sys/dev/\(kind)/\(fs_device_major(UInt64(device.st_rdev))):\(fs_device_minor(UInt64(device.st_rdev)))"
  }

  private static func text(_ path: String) -> String? {
    var bytes = [UInt8](repeating: 0, count: 4096)
    let count = bytes.withUnsafeMutableBytes { try? File(path, .read).read(into: $0, at: 0) }
    return count.map { String(decoding: bytes[..<$0].dropLast(), as: UTF8.self) }
  }

  /// Returns the block device of an NVMe character device: ngXnY and nvmeZnY have the same parent.
  static func blockDevice(of character: stat) -> String? {
    func namespace(in name: some StringProtocol, after prefix: String) -> Int? {
      let numbers = name.dropFirst(prefix.count).split(separator: "n").map { Int($0) }
      return name.hasPrefix(prefix) && numbers.count == 2 && numbers[0] != nil ? numbers[1] : nil
    }
    let directory = directory(of: character, kind: "char")
    let lines = text(directory + "/uevent")?.split(separator: "\n") ?? []
    guard let number = lines.compactMap({ namespace(in: $0, after: "DEVNAME=ng") }).first else { return nil }
    let siblings = (try? FileSystem.list(directory + "/..")) ?? []
    return siblings.first { namespace(in: $0, after: "nvme") == number }.map { "/dev/" + $0 }
  }

  /// Returns the limits of a whole device. `transferBytesMax` is the size of the largest command for page-aligned
  /// memory, or 0 if it is unknown.
  static func queueLimits(of block: stat) -> (offersPolling: Bool, transferBytesMax: Int) {
    let queue = directory(of: block, kind: "block") + "/queue/"
    func number(_ name: String) -> Int { text(queue + name).flatMap { Int($0) } ?? 0 }
    let pages = min(number("max_hw_sectors_kb") / 4, number("max_segments"), 256)
    return (number("io_poll") == 1, pages * 4096)
  }
}
