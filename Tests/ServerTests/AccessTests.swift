import FSPrimitives
import FSSQLSession
import Foundation
import Testing

@testable import FSServer

@Suite struct LoginThrottleTests {
  @Test func failuresDelayOnlyTheirUserAndAddress() {
    var throttle = LoginThrottle()
    let start = Instant(nanoseconds: 1)
    for _ in 0..<7 { throttle.noteFailure(user: "ann", address: "a", at: start) }
    #expect(throttle.isBlocked(user: "ann", address: "a", at: start + .seconds(3)))
    #expect(!throttle.isBlocked(user: "ann", address: "a", at: start + .seconds(4)))
    #expect(
      !throttle.isBlocked(user: "ann", address: "b", at: start)
        && !throttle.isBlocked(user: "bob", address: "a", at: start))
  }

  @Test func anAddressCannotTryOnePasswordForManyUsers() {
    var throttle = LoginThrottle()
    for number in 0..<100 { throttle.noteFailure(user: "u\(number)", address: "a", at: .zero) }
    throttle.noteSuccess(user: "own", address: "a")
    #expect(throttle.isBlocked(user: "next", address: "a", at: .zero))
  }
}

@Suite struct AuditQueueTests {
  private func record(_ number: Int, _ event: AuditRecord.Event = .login) -> AuditRecord {
    var record = AuditRecord(event, "", user: "", node: "", time: 0)
    record.object = "\(number)"
    return record
  }

  private func drained(_ queue: AuditQueue) -> [AuditRecord] {
    var records: [AuditRecord] = []
    queue.drain { records += $0.map(\.record) }
    return records
  }

  @Test func flushedRecordsSurviveARestartAndATornLine() throws {
    let directory = FileManager.default.temporaryDirectory.appending(path: "audit-\(UUID())")
    try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: directory) }
    let file = directory.appending(path: AuditQueue.fileName)
    for number in [1, 2] {
      let queue = AuditQueue(directory: directory.path)
      queue.add(record(number))
      queue.flush()
      try (Data(contentsOf: file) + Data("\n{\"num".utf8)).write(to: file)
    }
    #expect(drained(AuditQueue(directory: directory.path)).map(\.object) == ["1", "2"])
    #expect(drained(AuditQueue(directory: directory.path)).isEmpty)
  }

  @Test func aFloodOfLoginsLeavesSpaceForOperationsAndIsReported() {
    let queue = AuditQueue(directory: nil)
    var large = record(0)
    large.statement = String(repeating: "x", count: 1 << 20)
    for _ in 0..<6 { queue.add(large) }
    queue.add(record(1, .clusterOperation))
    #expect(drained(queue).map(\.event) == [.login, .login, .login, .login, .overflow, .clusterOperation])
    #expect(queue.statistics.discarded == 2)
  }
}
