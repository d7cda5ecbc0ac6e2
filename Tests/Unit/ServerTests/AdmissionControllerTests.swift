import FSAPI
import FSNode
import FSPrimitives
import Testing

@testable import FSServer

@Suite struct FairQueueTests {
  @Test func connectionsGetEqualSharesOfTheCost() {
    var queue = FairQueue<Int>()
    for _ in 0..<10 { queue.append(0, cost: 100, slot: 0) }
    for _ in 0..<100 { queue.append(1, cost: 10, slot: 1) }
    let served = (0..<55).compactMap { _ in queue.popFirst { _ in true } }
    #expect(served.count { $0 == 0 } == 5)
  }

  @Test func aConnectionThatSendsOneAtATimeDoesNotStarveABacklog() {
    var queue = FairQueue<Int>()
    for _ in 0..<10 { queue.append(0, cost: 10, slot: 0) }
    queue.append(1, cost: 10, slot: 1)
    var served: [Int] = []
    while served.count < 10, let slot = queue.popFirst(where: { _ in true }) {
      served.append(slot)
      if slot == 1 { queue.append(1, cost: 10, slot: 1) }
    }
    #expect(served.count { $0 == 0 } == 5)
  }
}

@Suite final class AdmissionControllerTests {
  private static let get = Operation.get(RowPath(table: "t", key: [97]), columns: nil)
  private static let scan = Operation.scan(ScanQuery(table: "t"))
  private let limits = AdmissionLimits()
  private let controller = AdmissionController(limits: AdmissionLimits(), connectionsMax: 1024)
  private var lastID: UInt64 = 0

  init() { for slot in 0..<3 { controller.open(slot: slot) } }

  @discardableResult
  private func submit(_ operation: Operation, slot: Int, seconds: UInt64 = 10) -> Request? {
    lastID += 1
    var request = Request(id: RequestID(lastID), deadline: .zero + .seconds(seconds), operation: operation)
    return controller.submit(&request, RequestKind(operation), slot: slot) ? request : nil
  }

  /// Submits gets that turn out to need 1 MiB each.
  @discardableResult
  private func queueLargeReads(_ count: Int, slot: Int, seconds: UInt64 = 10) -> [RequestID] {
    let ids = (0..<count).compactMap { _ in submit(Self.get, slot: slot, seconds: seconds) }
    return ids.filter { request in
      !controller.complete(request.id, responseBytesNeeded: request.responseBytesMax < 1 << 20 ? 1 << 20 : nil)
    }.map(\.id)
  }

  private func started() -> [Request] { Array(AnyIterator { self.controller.next() }) }

  @Test func largeReadsRunAWindowAtATimeWhileSmallOnesPass() throws {
    #expect(queueLargeReads(128, slot: 0).count == 126)
    let running = started()
    #expect(running.count == 2)
    for slot in [0, 1] { #expect(submit(Self.get, slot: slot)?.responseBytesMax == limits.smallBytes) }
    let other = queueLargeReads(1, slot: 1)
    #expect(controller.complete(running[0].id, responseBytesNeeded: nil))
    #expect(started().map(\.id) == other)
  }

  @Test func aConnectionWithAFullSocketWaitsAndOthersDoNot() {
    controller.setBuffered(2 << 20, isSocketFull: true, slot: 0)
    let blocked = queueLargeReads(1, slot: 0)
    #expect(submit(Self.scan, slot: 0) == nil)
    let other = queueLargeReads(1, slot: 1)
    #expect(started().map(\.id) == other)
    // A single stalled stream does not stop its connection.
    controller.setBuffered(2 << 20, isSocketFull: false, slot: 0)
    #expect(started().dropFirst().map(\.id) == blocked)
  }

  @Test func unreadResponsesRejectOnlyTheConnectionsThatHaveSome() {
    controller.setBuffered(limits.bufferedBytesMax + 1, isSocketFull: true, slot: 0)
    #expect(controller.rejection(.read, slot: 0)?.code == .overloaded)
    #expect(controller.rejection(.read, slot: 1) == nil && controller.rejection(.write, slot: 0) == nil)
    _ = controller.close(slot: 0)
    #expect(controller.bufferedBytes == 0)
  }

  @Test func aLightConnectionKeepsItsShareOfRequestsAndBytes() {
    let large = Operation.batch(body: Array(repeating: 0, count: 1 << 20))
    while controller.rejection(.batch, bytes: large.byteCount, slot: 0) == nil { submit(large, slot: 0) }
    #expect(lastID == 31 && controller.rejection(.write, bytes: 100, slot: 0) == nil)
    #expect(controller.rejection(.batch, bytes: large.byteCount, slot: 1) == nil)
    while controller.rejection(.read, slot: 0) == nil { submit(Self.get, slot: 0) }
    while controller.rejection(.read, slot: 1) == nil { submit(Self.get, slot: 1) }
    #expect(lastID == 8192 + 8)
  }

  @Test func anEssentialRequestMayExceedItsShareButNotTheLimit() {
    while controller.rejection(.read, slot: 0) == nil { submit(Self.get, slot: 0) }
    while controller.rejection(.other, isEssential: true, slot: 0) == nil { submit(.clusterStatus, slot: 0) }
    #expect(lastID == 16_384)
  }

  @Test func scansThatHangDoNotBlockAnotherConnection() {
    let running = (0..<100).compactMap { _ in submit(Self.scan, slot: 0) }
    #expect(running.count == limits.scansMax && started().isEmpty)
    #expect(running.first?.responseBytesMax == 4 << 20 && running.last?.responseBytesMax == 256 << 10)
    submit(Self.scan, slot: 1)
    #expect(started().map(\.id) == [RequestID(lastID)])
  }

  @Test func queuedReadsExpireAndAreDroppedWithTheirConnection() throws {
    controller.setBuffered(2 << 20, isSocketFull: true, slot: 0)
    let (early, late) = (queueLargeReads(3, slot: 0, seconds: 1), queueLargeReads(3, slot: 0, seconds: 2))
    #expect(controller.nextDeadline == .zero + .seconds(1))
    #expect(controller.expire(at: controller.nextDeadline) == early)
    #expect(controller.nextDeadline == .zero + .seconds(2))
    let running = try #require(submit(Self.get, slot: 0))
    #expect(controller.close(slot: 0) == late)
    // The slot's next connection does not inherit the read.
    #expect(controller.complete(running.id, responseBytesNeeded: 1 << 20) && controller.queuedCount == 0)
    #expect(submit(Self.get, slot: 0)?.responseBytesMax == limits.firstAttemptBytes)
  }
}
