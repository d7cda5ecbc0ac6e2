import FSPrimitives
import FSRing
import Glibc
import Testing

private final class Memory {
  let buffer = AlignedBuffer(count: 16384)
  func block(_ index: Int) -> UnsafeMutableRawBufferPointer {
    UnsafeMutableRawBufferPointer(rebasing: buffer.bytes[index * 4096..<(index + 1) * 4096])
  }
}

private final class BrokenDisk: FaultLayer {
  func decide(_ operation: RingOperation, descriptor: Int32, token: UInt64, count: Int) -> Int32? { -EIO }
}

@Suite struct RingFileTests {
  @Test(arguments: [false, true]) func registeredAndOrdinaryMemoryHoldTheSameBytes(emulated: Bool) throws {
    let directory = try TemporaryDirectory()
    let file = try File(directory.path + "/file", [.write, .create, .direct])
    let ring = try Ring(entries: 8, emulated: emulated, largeEntries: true)
    let (registered, ordinary) = (Memory(), Memory())
    ring.register(registered.buffer.readOnly, owner: registered)
    let open = RingFile(file.descriptor, on: ring)
    #expect(ring.hasRegisteredFiles == !ring.isEmulated)
    for (value, (source, target)) in [(registered, ordinary), (ordinary, registered)].enumerated() {
      source.block(1).initializeMemory(as: UInt8.self, repeating: UInt8(value + 1))
      open.write(UnsafeRawBufferPointer(source.block(1)), at: 8192, durably: true, token: 1)
      #expect(completion(of: 1, on: ring)?.result == 4096)
      open.read(into: target.block(3), at: 8192, token: 2)
      #expect(completion(of: 2, on: ring)?.result == 4096)
      #expect(target.block(3).allSatisfy { $0 == value + 1 })
    }
    open.synchronize(token: 3)
    #expect(completion(of: 3, on: ring)?.result == 0)
    #expect(try file.size() == 12288)
  }

  @Test func moreFilesThanSlotsWorkAndAReusedSlotLeadsToItsNewFile() throws {
    let directory = try TemporaryDirectory()
    let first = try File(directory.path + "/1", [.write, .create])
    let second = try File(directory.path + "/2", [.write, .create])
    let (ring, memory) = (try Ring(entries: 8), Memory())
    func append(to descriptor: Int32) {
      let files = (0..<250).map { _ in RingFile(descriptor, on: ring) }
      for (index, file) in files.enumerated() {
        file.write(UnsafeRawBufferPointer(rebasing: memory.block(0)[..<1]), at: UInt64(index), durably: false, token: 1)
        #expect(completion(of: 1, on: ring)?.result == 1)
      }
    }
    append(to: first.descriptor)
    try first.resize(0)
    append(to: second.descriptor)
    let sizes = [try first.size(), try second.size()]
    #expect(sizes == [0, 250])
  }

  /// Most test machines have no poll queues, so the operations fail or are intercepted.
  @Test func waitReturnsTheCompletionsOfThePolledRing() throws {
    let ring = try Ring(entries: 8)
    guard let polled = ring.startPolling() else { return #expect(ring.isEmulated) }
    let (file, memory) = (RingFile(-1, on: polled), Memory())
    file.read(into: memory.block(0), at: 0, token: 1)
    #expect(completion(of: 1, on: ring)?.result == -EBADF)
    ring.faults = BrokenDisk()
    file.read(into: memory.block(0), at: 0, token: 2)
    #expect(completion(of: 2, on: ring)?.result == -EIO)
  }
}
