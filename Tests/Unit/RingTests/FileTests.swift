import FSPrimitives
import FSRing
import Glibc
import Testing

@Suite struct FileTests {
  @Test(arguments: [false, true]) func aDirectDurableWriteThroughTheRingIsReadBack(emulated: Bool) throws {
    let directory = try TemporaryDirectory()
    let file = try File(directory.path + "/log", [.write, .create, .exclusive, .direct, .durable])
    try file.preallocate(1 << 20)
    #expect(try file.size() == 1 << 20)

    let ring = try Ring(entries: 8, emulated: emulated)
    let out = AlignedBuffer(count: 8192)
    for i in 0..<8192 { out.bytes[i] = UInt8(truncatingIfNeeded: i &* 7) }
    ring.write(file.descriptor, out.readOnly, at: 65536, token: 1)
    #expect(completion(of: 1, on: ring)?.result == 8192)
    ring.synchronize(file.descriptor, token: 2)
    #expect(completion(of: 2, on: ring)?.result == 0)
    let back = AlignedBuffer(count: 8192)
    ring.read(file.descriptor, into: back.bytes, at: 65536, token: 3)
    #expect(completion(of: 3, on: ring)?.result == 8192)
    #expect(back.bytes.elementsEqual(out.bytes))
    ring.allocate(file.descriptor, from: 1 << 20, count: 1 << 20, token: 4)
    #expect(completion(of: 4, on: ring)?.result == 0)
    #expect(try file.size() == 2 << 20)
  }

  @Test func aLockedFileIsInUseForEverybodyElseUntilItIsClosed() throws {
    let directory = try TemporaryDirectory()
    do {
      let first = try File(directory.path + "/lock", [.write, .create])
      try first.lock()
      let second = try File(directory.path + "/lock", [.write])
      #expect(throws: SystemError.self) { try second.lock() }
      do { try second.lock() } catch { #expect(error.isInUse && error.description.contains("in use")) }
    }
    let third = try File(directory.path + "/lock", [.write])
    try third.lock()
  }

  /// A child has such a copy from its start until it executes its program.
  @Test func aCopyOfItsDescriptorDoesNotKeepAClosedFileLocked() throws {
    let directory = try TemporaryDirectory()
    let copy: Int32
    do {
      let first = try File(directory.path + "/lock", [.write, .create])
      try first.lock()
      #expect(flock(first.descriptor, LOCK_EX | LOCK_NB) == 0)
      copy = dup(first.descriptor)
    }
    defer { close(copy) }
    let second = try File(directory.path + "/lock", [.write])
    try second.lock()
    #expect(flock(second.descriptor, LOCK_EX | LOCK_NB) == 0)
  }

  @Test func aReplacedFileHoldsTheOldOrTheNewContentAndKeepsItsMode() throws {
    let directory = try TemporaryDirectory()
    let path = directory.path + "/state"
    try FileSystem.replace(path, with: Array("one".utf8))
    try FileSystem.replace(path, with: Array("two".utf8))
    #expect(try FileSystem.read(path) == Array("two".utf8))
    #expect(try FileSystem.mode(path) == 0o600)
    #expect(try FileSystem.list(directory.path) == ["state"])
    do { _ = try FileSystem.read(path, limit: 2) } catch { #expect(error.code == EFBIG) }
  }

  @Test func exchangeReservesSpaceAndLeavesTheOldContentInTheSpare() throws {
    let directory = try TemporaryDirectory()
    let path = directory.path + "/state"
    for text in ["first", "2nd", "third, longer"] {
      try FileSystem.exchange(path, with: Array(text.utf8), reserving: 10_000)
      #expect(try FileSystem.read(path) == Array(text.utf8))
    }
    #expect(try FileSystem.read(path + ".spare") == Array("2nd".utf8))
    for name in [path, path + ".spare"] {
      var status = stat()
      #expect(stat(name, &status) == 0 && status.st_blocks * 512 >= 10_000 && status.st_mode & 0o777 == 0o600)
    }
  }

  @Test func aMissingFileIsReportedAsMissing() throws {
    do {
      _ = try File("/var/tmp/filestore-no-such-file", .read)
      Issue.record("opened a file that is not there")
    } catch {
      #expect(error.isMissing)
      #expect(error.description == "/var/tmp/filestore-no-such-file: No such file or directory (open)")
    }
  }

  @Test func addressesAreParsedAndFormatted() throws {
    #expect(try SocketAddress("127.0.0.1:7101").description == "127.0.0.1:7101")
    #expect(try SocketAddress("[::1]:7101").description == "[::1]:7101")
    #expect(try SocketAddress("127.0.0.1:7101").isLoopback)
    #expect(try !SocketAddress("10.0.0.1:1").isLoopback)
    for bad in ["", "7101", "::1:7101", "localhost:", "localhost:70000", "[::1]"] {
      #expect(throws: SocketAddress.ParseError.self) { try SocketAddress(bad) }
    }
  }

  @Test(arguments: [false, true]) func aSignalArrivesAsARecordOnADescriptor(emulated: Bool) throws {
    // The signal is blocked for, and sent to, this thread only.
    let signals = try Signals()
    let ring = try Ring(entries: 8, emulated: emulated)
    let buffer = AlignedBuffer(count: 4096)
    let record = UnsafeMutableRawBufferPointer(rebasing: buffer.bytes[..<Signals.recordBytes])
    ring.read(signals.descriptor, into: record, at: nil, token: 1)
    pthread_kill(pthread_self(), SIGTERM)
    #expect(completion(of: 1, on: ring)?.result == Int32(Signals.recordBytes))
    #expect(Signals.number(in: UnsafeRawBufferPointer(record)) == SIGTERM)
  }

  @Test func theProcessHoldingAPortIsFound() throws {
    let port: UInt16
    do {
      let listener = try Listener(SocketAddress("127.0.0.1:0"))
      port = listener.address.port
      #expect(PortHolder.find(port: port)?.process == getpid())
    }
    #expect(PortHolder.find(port: port) == nil)
  }
}
