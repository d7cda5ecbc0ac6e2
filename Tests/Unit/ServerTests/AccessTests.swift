import FSPrimitives
import FSSQLCatalog
import FSSealing
import Foundation
import Testing

@testable import FSServer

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

  private let directory = FileManager.default.temporaryDirectory.appending(path: "audit-\(UUID())")
  private var file: URL { directory.appending(path: AuditQueueFile.name) }

  @Test func aFailedWriteIsReportedUntilTheFileIsRepaired() throws {
    let queue = AuditQueue(directory: directory.path)
    let number = queue.add(record(1))
    #expect(queue.durability(of: number) == .pending)
    queue.flush()
    queue.repair()
    #expect(queue.durability(of: number) == .failed && !queue.isHealthy)
    try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: directory) }
    queue.repair()
    #expect(queue.durability(of: number) == .durable && queue.isHealthy)
    #expect(drained(AuditQueue(directory: directory.path)).map(\.object) == ["1"])
  }

  @Test func theFileIsEncryptedAndOutlivesItsOldKeys() throws {
    try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: directory) }
    let masters = try MasterKeys(Array(String(repeating: "ab", count: 32).utf8), mode: 0o600, path: "master")
    let keyring = try Keyring(nil, masters: masters, directory: 1, path: "keys", keyFile: "master")
    let queue = AuditQueue(directory: directory.path)
    // Plaintext before encryption is on, then the first key, then the second.
    for number in 1...3 {
      if number == 3 { try keyring.rotate(masters) { _ in } }
      if number > 1 { queue.use(RecordSealer(keyring)) }
      #expect(queue.hasOldKeys == (number > 1))
      queue.repair()
      queue.add(record(number))
      queue.flush()
      let isPlain = try String(contentsOf: file, encoding: .utf8).contains("login")
      #expect(isPlain == (number == 1) && !queue.hasOldKeys)
    }
    try keyring.destroyOldKeys(sequence: 1) { _ in }
    var bytes = try Data(contentsOf: file)
    bytes[100] = bytes[100] == 0x30 ? 0x31 : 0x30
    try bytes.write(to: file)
    let restarted = AuditQueue(directory: directory.path)
    restarted.use(RecordSealer(keyring))
    #expect(drained(restarted).map(\.object) == ["2", "3"], "only the record that was altered is lost")
    #expect(restarted.statistics.discarded == 1)
  }

  @Test func flushedRecordsSurviveARestartAndATornLine() throws {
    try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: directory) }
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
