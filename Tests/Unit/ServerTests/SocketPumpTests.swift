import FSPrimitives
import FSRing
import Glibc
import Testing

@testable import FSServer

/// TCP connections whose receiving ends are pumps with multishot receive, if the ring has it.
private final class Pumps {
  let ring: Ring
  private(set) var pumps: [SocketPump] = []
  private var senders: [Int32] = []
  private(set) var received: [[UInt8]] = []
  private(set) var ended: Set<Int> = []
  /// The pumps that do not ask for more after their next chunk.
  var paused: Set<Int> = []

  init(count: Int, emulated: Bool = false) throws {
    ring = try Ring(entries: 256, emulated: emulated)
    ring.provideReceiveBuffers()
    let listener = try Listener(SocketAddress("127.0.0.1:0"))
    for slot in 0..<count {
      senders.append(try Sockets.make(for: listener.address))
      #expect(listener.address.withPointer { connect(senders[slot], $0, $1) } == 0)
      pumps.append(
        SocketPump(
          accept(listener.descriptor, nil, nil), ring: ring, receive: Token(.receive, slot), send: Token(.send, slot),
          bufferBytes: 16 << 10, bufferBytesMax: 64 << 10, multishot: true))
      received.append([])
    }
    for pump in pumps { pump.receive() }
  }

  func send(_ bytes: some Collection<UInt8>, to slot: Int) -> Int {
    Array(bytes).withUnsafeBytes { ring.sendNow(senders[slot], $0) }
  }

  func endStream(_ slot: Int) { shutdown(senders[slot], Int32(SHUT_WR)) }

  func resume(_ slot: Int) {
    paused.remove(slot)
    pumps[slot].receive()
  }

  func turn(waiting: Nanoseconds = .milliseconds(1)) {
    for completion in ring.wait(until: ring.now() + waiting) {
      let slot = Token.index(of: completion.token)
      guard let bytes = pumps[slot].received(completion), !pumps[slot].isClosing else { continue }
      received[slot] += bytes
      if bytes.isEmpty { ended.insert(slot) } else if !paused.contains(slot) { pumps[slot].receive() }
    }
  }

  func run(until condition: () -> Bool) {
    let deadline = ring.now() + .seconds(120)
    while !condition(), ring.now() < deadline { turn() }
    #expect(condition())
  }

  func close() {
    let busy = pumps.filter { !$0.close() }
    run { busy.allSatisfy(\.isQuiet) }
    for pump in busy { #expect(pump.close()) }
    ring.submit()
    for sender in senders { Glibc.close(sender) }
  }
}

private final class ChangingDelay: FaultLayer {
  var random = SeededRandom(seed: 7)
  let touchesSockets = false
  func decide(_ operation: RingOperation, descriptor: Int32, token: UInt64, count: Int) -> Int32? { nil }
  func delay(of completion: Completion) -> Nanoseconds { .microseconds(random.below(2) * 500) }
}

@Suite struct SocketPumpTests {
  @Test(arguments: [(false, false), (false, true), (true, false)])
  func bytesArriveInOrderThroughPausesAndBursts(emulated: Bool, isDelayed: Bool) throws {
    let all = try Pumps(count: 3, emulated: emulated)
    defer { all.close() }
    if isDelayed { all.ring.faults = ChangingDelay() }
    var random = SeededRandom(seed: 1)
    let source = (0..<(50 << 10)).map { _ in UInt8(random.below(256)) }
    var sent: [[UInt8]] = [[], [], []]
    for _ in 0..<3000 {
      let slot = Int(random.below(3))
      let part = source[Int(random.below(1000))...].prefix(random.below(60) == 0 ? 40_000 : 1 + Int(random.below(300)))
      sent[slot] += part.prefix(all.send(part, to: slot))
      if random.below(20) == 0 { all.paused.insert(slot) } else if random.below(5) == 0 { all.resume(slot) }
      if random.below(2) == 0 { all.turn(waiting: .zero) }
    }
    for slot in 0..<3 {
      all.endStream(slot)
      all.resume(slot)
    }
    all.run { all.ended.count == 3 }
    let isIntact = all.received == sent
    #expect(isIntact)
  }

  @Test func aPausedSocketStopsTheSenderAndDoesNotBlockOthers() throws {
    let all = try Pumps(count: 2)
    defer { all.close() }
    all.paused = [0]
    var sent = all.send([1], to: 0)
    all.run { all.received[0] == [1] }
    let block = [UInt8](repeating: 2, count: 1 << 20)
    var stalls = 0
    while stalls < 20, sent < 256 << 20 {
      let count = all.send(block, to: 0)
      (sent, stalls) = (sent + count, count == 0 ? stalls + 1 : 0)
      all.turn()
    }
    #expect(stalls == 20 && all.received[0] == [1] && all.pumps[0].isQuiet)
    _ = all.send([3], to: 1)
    all.run { all.received[1] == [3] }
    all.resume(0)
    all.run { all.received[0].count == sent }
  }

  @Test func moreSocketsThanSharedBuffersAreServed() throws {
    let count = ReceiveBuffers.count + 20
    let all = try Pumps(count: count)
    defer { all.close() }
    // Each paused pump keeps the buffer of its last chunk.
    all.paused = Set(0..<count)
    for slot in 0..<count { _ = all.send([UInt8(slot % 256)], to: slot) }
    all.run { (0..<count).allSatisfy { all.received[$0] == [UInt8($0 % 256)] } }
  }
}
