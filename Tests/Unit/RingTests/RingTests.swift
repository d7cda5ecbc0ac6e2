import FSPrimitives
import FSRing
import Glibc
import Testing

/// Waits up to a minute for the operation with `token` to complete.
func completion(of token: UInt64, on ring: Ring) -> Completion? {
  let deadline = ring.now() + .seconds(60)
  while ring.now() < deadline {
    for one in ring.wait(until: deadline) where one.token == token { return one }
  }
  return nil
}

/// Waits up to a minute for all `tokens` to complete, and returns the results by token.
func results(of tokens: Set<UInt64>, on ring: Ring) -> [UInt64: Int32] {
  var found: [UInt64: Int32] = [:]
  let deadline = ring.now() + .seconds(60)
  while !tokens.isSubset(of: found.keys), ring.now() < deadline {
    for one in ring.wait(until: deadline) { found[one.token] = one.result }
  }
  return found
}

private func useManyRings() throws {
  let page = AlignedBuffer(count: 4096)
  for _ in 0..<100 {
    let ring = try Ring(entries: 8)
    ring.advise(try #require(page.bytes.baseAddress), page.bytes.count, MADV_NORMAL, token: 1)
    #expect(completion(of: 1, on: ring)?.result == 0)
  }
}

@Suite struct RingTests {
  @Test(arguments: [false, true]) func aConnectionIsAcceptedCarriesBytesBothWaysAndEnds(emulated: Bool) throws {
    let ring = try Ring(entries: 64, emulated: emulated)
    let listener = try Listener(SocketAddress("127.0.0.1:0"))
    ring.accept(on: listener.descriptor, token: 1)
    let client = try Sockets.make(for: listener.address)
    ring.connect(client, to: listener.address, token: 2)
    let made = results(of: [1, 2], on: ring)
    let accepted = try #require(made[1])
    #expect(made[2] == 0)

    let buffer = AlignedBuffer(count: 4096)
    ring.receive(accepted, into: buffer.bytes, token: 3)
    let text = Array("hello".utf8)
    text.withUnsafeBytes { bytes in
      ring.send(client, bytes, token: 4)
      #expect(results(of: [3, 4], on: ring) == [3: 5, 4: 5])
    }
    #expect(Array(buffer.bytes[..<5]) == text)
    ring.receive(accepted, into: buffer.bytes, token: 5)
    ring.shutdown(client, both: false)
    #expect(completion(of: 5, on: ring)?.result == 0)
    ring.close(client, token: 6)
    #expect(completion(of: 6, on: ring)?.result == 0)
    ring.close(accepted)
    ring.submit()
  }

  @Test(arguments: [false, true]) func aRefusedConnectionIsACompletionWithItsErrno(emulated: Bool) throws {
    let ring = try Ring(entries: 8, emulated: emulated)
    let address: SocketAddress
    do {
      let listener = try Listener(SocketAddress("127.0.0.1:0"))
      address = listener.address
    }
    let socket = try Sockets.make(for: address)
    ring.connect(socket, to: address, token: 1)
    #expect(completion(of: 1, on: ring)?.code == ECONNREFUSED)
    Sockets.closeNow(socket)
  }

  @Test func anAddressInUseIsReportedAsSuch() throws {
    let first = try Listener(SocketAddress("[::1]:0"))
    do {
      _ = try Listener(first.address)
      Issue.record("two listeners on one address")
    } catch {
      #expect(error.isAddressInUse)
      #expect(error.description.contains("[::1]:"))
    }
  }

  @Test(arguments: [false, true]) func waitReturnsNothingAtTheDeadline(emulated: Bool) throws {
    let ring = try Ring(entries: 8, emulated: emulated)
    let start = ring.now()
    #expect(ring.wait(until: start + .milliseconds(20)).isEmpty)
    let took = ring.now() - start
    #expect(took >= .milliseconds(19))
    #expect(ring.wait(until: start).isEmpty)
  }

  @Test(arguments: [false, true]) func pollingFindsCurrentAndLaterCompletions(emulated: Bool) throws {
    let ring = try Ring(entries: 8, emulated: emulated)
    let wake = try WakeUp()
    let buffer = AlignedBuffer(count: 4096)
    let eight = UnsafeMutableRawBufferPointer(rebasing: buffer.bytes[..<8])
    for polling in [Nanoseconds.zero, .milliseconds(1), .seconds(5)] {
      ring.timeout(at: .zero, token: 1)
      #expect(ring.wait(until: nil, polling: polling).map(\.token) == [1])
      ring.read(wake.descriptor, into: eight, at: nil, token: 2)
      ring.timeout(at: ring.now() + .milliseconds(20), token: 3)
      #expect(ring.wait(until: nil, polling: polling).map(\.token) == [3])
      wake.wake()
      #expect(ring.wait(until: nil, polling: polling).map(\.token) == [2])
    }
  }

  @Test(arguments: [false, true]) func pollingEndsAtTheDeadlineAndSleepsAfterItsTime(emulated: Bool) throws {
    let ring = try Ring(entries: 8, emulated: emulated)
    let start = ring.now()
    #expect(ring.wait(until: start + .milliseconds(20), polling: .seconds(60)).isEmpty)
    #expect(ring.now() - start < .seconds(60))
    // On a busy machine the thread may be descheduled at any point, so one undisturbed attempt is enough.
    func pollsFor(_ range: Range<UInt64>, waiting: Nanoseconds, polling: Nanoseconds) -> Bool {
      (0..<100).contains { _ in
        let (before, deadline) = (ring.polled.rawValue, ring.now() + waiting)
        #expect(ring.wait(until: deadline, polling: polling).isEmpty)
        #expect(ring.now() + .milliseconds(1) >= deadline)
        return range.contains(ring.polled.rawValue - before)
      }
    }
    #expect(pollsFor(10_000_000..<UInt64.max, waiting: .milliseconds(20), polling: .seconds(60)))
    #expect(pollsFor(500_000..<40_000_000, waiting: .milliseconds(50), polling: .milliseconds(1)))
    #expect(ring.wait(until: .zero, polling: .seconds(5)).isEmpty)
  }

  @Test(arguments: [false, true]) func aTimeoutFiresOnTimeAndACancelledOneCompletesImmediately(emulated: Bool) throws {
    let ring = try Ring(entries: 8, emulated: emulated)
    let start = ring.now()
    ring.timeout(at: start + .milliseconds(10), token: 1)
    ring.timeout(at: start + .seconds(60), token: 2)
    #expect(completion(of: 1, on: ring)?.code == ETIME)
    #expect(ring.now() - start >= .milliseconds(9))
    ring.cancel(2)
    #expect(completion(of: 2, on: ring)?.code == ECANCELED)
  }

  @Test(arguments: [false, true]) func moreOperationsThanEntriesAreAllCompleted(emulated: Bool) throws {
    let ring = try Ring(entries: 8, emulated: emulated)
    let wake = try WakeUp()
    let buffer = AlignedBuffer(count: 4096)
    for token in 1...200 { ring.timeout(at: .zero, token: UInt64(token)) }
    ring.read(wake.descriptor, into: UnsafeMutableRawBufferPointer(rebasing: buffer.bytes[..<8]), at: nil, token: 201)
    wake.wake()
    #expect(results(of: Set(1...201), on: ring).count == 201)
  }

  @Test(arguments: [false, true]) func operationsOnADescriptorCanAllBeCancelled(emulated: Bool) throws {
    let ring = try Ring(entries: 8, emulated: emulated)
    let wake = try WakeUp()
    let buffer = AlignedBuffer(count: 4096)
    ring.read(wake.descriptor, into: UnsafeMutableRawBufferPointer(rebasing: buffer.bytes[..<8]), at: nil, token: 1)
    ring.pollReadable(wake.descriptor, token: 2)
    ring.submit()
    ring.cancelAll(on: wake.descriptor)
    #expect(results(of: [1, 2], on: ring) == [1: -ECANCELED, 2: -ECANCELED])
  }

  @Test(arguments: [false, true]) func aFaultLayerInterceptsOperations(emulated: Bool) throws {
    final class Broken: FaultLayer {
      func decide(_ operation: RingOperation, descriptor: Int32, token: UInt64, count: Int) -> Int32? {
        operation == .synchronize ? -EIO : nil
      }
    }
    let ring = try Ring(entries: 8, emulated: emulated)
    ring.faults = Broken()
    ring.synchronize(1, token: 7)
    #expect(completion(of: 7, on: ring)?.code == EIO)
  }

  @Test(arguments: [false, true]) func aFaultLayerDelaysCompletions(emulated: Bool) throws {
    final class Slow: FaultLayer {
      func decide(_ operation: RingOperation, descriptor: Int32, token: UInt64, count: Int) -> Int32? { nil }
      func delay(of completion: Completion) -> Nanoseconds { completion.token == 1 ? .milliseconds(30) : .zero }
    }
    let ring = try Ring(entries: 8, emulated: emulated)
    ring.faults = Slow()
    let wake = try WakeUp()
    wake.wake()
    let begun = ring.now()
    for token: UInt64 in [1, 2] { ring.pollReadable(wake.descriptor, token: token) }
    #expect(ring.wait(until: begun + .seconds(5)).map(\.token) == [2])
    #expect(ring.wait(until: nil).map(\.token) == [1])
    #expect(ring.now() - begun >= .milliseconds(30))
    #expect(ring.wait(until: .zero).isEmpty)
  }

  @Test func pageMemoryIsAlignedAndContiguous() {
    let part = 2 << 20
    let memory = ResidentMemory(byteCount: 3 * part + 4096)
    let first = memory.take(part)
    #expect(UInt(bitPattern: first) % UInt(part) == 0)
    first.initializeMemory(as: UInt8.self, repeating: 1, count: part)
    let others = [memory.take(part), memory.take(part), memory.take(4096)]
    #expect(others == [first + part, first + 2 * part, first + 3 * part])
    for other in others { other.initializeMemory(as: UInt8.self, repeating: 2, count: 4096) }
    #expect(first.load(as: UInt8.self) == 1)
  }

  /// With one NUMA node all memory is local. With several, the memory touched here is local unless the node is full.
  @Test func pageMemoryIsOnTheLocalNUMANode() {
    #expect(MemoryNodes.count >= 1 && MemoryNodes.stay(on: MemoryNodes.current))
    let memory = ResidentMemory(byteCount: 8 << 20)
    _ = memory.take(4 << 20).initializeMemory(as: UInt8.self, repeating: 1, count: 4 << 20)
    let (near, resident) = MemoryNodes.nearness(of: memory.handedOutBytes, to: MemoryNodes.current)
    #expect(resident >= 128 && near == resident)
    let untouched = ResidentMemory(byteCount: 512 << 20)
    let far = untouched.take(256 << 20)
    let found = MemoryNodes.nearness(of: UnsafeRawBufferPointer(start: far + (128 << 20), count: 64 << 20), to: 0)
    #expect(found.resident == 0)
  }

  @Test func pageMemoryIsPrefaulted() {
    let (part, ahead) = (2 << 20, ResidentMemory.bytesAhead)
    let memory = ResidentMemory(byteCount: 4 * ahead)
    let start = memory.take(part)
    func resident(_ offset: Int) -> Int {
      var pages = [UInt8](repeating: 0, count: ahead / 4096)
      #expect(mincore(start + offset, ahead, &pages) == 0)
      return pages.count { $0 & 1 == 1 }
    }
    var rests = 0
    while resident(part) < ahead / 4096, rests < 1000 {
      usleep(10_000)
      rests += 1
    }
    #expect(resident(part) == ahead / 4096, "the memory is resident without being touched")
    #expect(resident(2 * ahead) == 0, "distant memory is not prefaulted")
    _ = memory.take(part)
    #expect(memory.take(part) == start + 2 * part)
  }

  @Test func expectedMemoryIsPrefaultedGradually() {
    let part = 2 << 20
    let memory = ResidentMemory(byteCount: 64 << 20)
    let start = memory.take(part) + part
    memory.expect(ResidentMemory.bytesAhead)
    #expect(memory.preparesAt == .never, "the memory is already being prefaulted")
    memory.expect(2 * ResidentMemory.bytesAhead)
    var (now, parts) = (Instant.zero, 0)
    while memory.preparesAt != .never, parts < 100 {
      #expect(memory.preparesAt <= now + .milliseconds(40))
      now = max(now, memory.preparesAt)
      memory.prepare(at: now)
      parts += 1
    }
    #expect(parts == ResidentMemory.bytesAhead / part)
    var pages = [UInt8](repeating: 0, count: 2 * ResidentMemory.bytesAhead / 4096)
    for _ in 0..<1000 where !pages.allSatisfy({ $0 & 1 == 1 }) {
      usleep(10_000)
      #expect(mincore(start, 2 * ResidentMemory.bytesAhead, &pages) == 0)
    }
    #expect(pages.allSatisfy { $0 & 1 == 1 }, "the memory is resident without being touched")
    memory.expect(1 << 40)
    #expect(memory.preparesAt != .never, "the expectation is capped at the reserved size")
  }

  /// Returns how many bytes of `range` are marked MADV_NOHUGEPAGE.
  private func smallBytes(in range: Range<UnsafeMutableRawPointer>) throws -> Int {
    let file = try #require(fopen("/proc/self/smaps", "r"))
    defer { fclose(file) }
    var (line, bytes, sum) = ([CChar](repeating: 0, count: 4096), 0, 0)
    while let text = fgets(&line, 4096, file).map({ String(cString: $0) }) {
      let ends = text.prefix { $0 != " " }.split(separator: "-").compactMap { Int($0, radix: 16) }
      if ends.count == 2 {
        bytes = min(ends[1], Int(bitPattern: range.upperBound)) - max(ends[0], Int(bitPattern: range.lowerBound))
      }
      if text.hasPrefix("VmFlags"), text.split(separator: " ").contains("nh") { sum += max(0, bytes) }
    }
    return sum
  }

  @Test(.enabled(if: access("/sys/kernel/mm/transparent_hugepage", F_OK) == 0), arguments: [true, false])
  func backgroundModeUsesSmallPagesWhenHugePagesAreSlow(isSlow: Bool) throws {
    let (ahead, small) = (ResidentMemory.bytesAhead, ResidentMemory.smallBytes)
    let memory = ResidentMemory(byteCount: 4 * small, slowClearing: isSlow ? .zero : .seconds(100))
    memory.isInBackground = true
    memory.expect(small)
    #expect(memory.preparesAt == .never)
    let start = memory.take(ahead)
    let all = start..<start + 4 * small
    #expect(try smallBytes(in: all) == 0, "that memory was already prefaulted")
    memory.take(4096).storeBytes(of: 7, as: UInt8.self)
    #expect(try smallBytes(in: all) == (isSlow ? small : 0))
    if isSlow {
      _ = memory.take(small + 2 << 20)
      #expect(try smallBytes(in: all) == 2 * small, "another huge page was tried")
    }
    memory.isInBackground = false
    #expect(try smallBytes(in: all) == 0 && (start + ahead).load(as: UInt8.self) == 7)
    memory.expect(small)
    #expect(memory.preparesAt != .never)
  }

  /// The kernel reuses a closed ring's memory for the next ring, possibly on another thread. The thread sanitizer must
  /// see that the first thread has finished with it.
  @Test func ringsAreCreatedAndClosedOnManyThreads() async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
      for _ in 0..<4 { group.addTask { try useManyRings() } }
      try await group.waitForAll()
    }
  }

  @Test func eachSetupErrorHasARemedy() {
    #expect(RingError(code: EPERM).remedy.contains("kernel.io_uring_disabled=0"))
    #expect(RingError(code: ENOSYS).remedy.contains("seccomp"))
    #expect(RingError(code: ENOMEM).remedy.contains("ulimit -l"))
    #expect(RingError(code: EMFILE).description.contains("ulimit -n"))
  }
}
