import FSAPI
import FSJournal
import FSNode
import FSPrimitives
import FSRing
import Testing

@testable import FSServer

/// Tests that the memory budget follows from the settings and that each of its bounds is applied.
@Suite struct MemoryBudgetTests {
  private func budget(memory: UInt64, connections: Int = 1024, diskLimit: UInt64? = nil) throws -> MemoryBudget {
    var raw = RawSettings()
    let given: [(Setting, String)] = [
      (.cluster, "c"), (.node, "n1"), (.address, "127.0.0.1:1"), (.data, "d"), (.ca, "ca"), (.certificate, "c"),
      (.key, "k"), (.peers, "n1=127.0.0.1:1,n2=127.0.0.1:2,n3=127.0.0.1:3"), (.memory, "\(memory)"),
      (.connections, "\(connections)"),
    ]
    for (setting, text) in given { raw.readFlag(setting, text) }
    if let diskLimit { raw.readFlag(.diskLimit, "\(diskLimit)") }
    return MemoryBudget(try ServerConfiguration(raw, processors: 1))
  }

  @Test(arguments: [128, 129, 224, 256, 1024, 4096, 1 << 20] as [UInt64])
  func thePartsAddUpToTheSetting(mebibytes: UInt64) throws {
    let budget = try budget(memory: mebibytes << 20)
    #expect(budget.parts.reduce(0) { $0 + $1.bytes } == mebibytes << 20)
    #expect(budget.pages >= budget.total / 4 && budget.working >= 56 << 20)
  }

  @Test func theDefaultFollowsTheControlGroupOrTheMachine() {
    func total(_ controlGroup: UInt64?) -> UInt64 {
      MemoryBudget.defaultTotal(MemoryLimit(machine: 16 << 30, controlGroup: controlGroup))
    }
    #expect(total(nil) == 4 << 30 && total(64 << 30) == 4 << 30)
    #expect(total(256 << 20) == 224 << 20 && total(8 << 30) == 7 << 30)
    #expect(total(64 << 20) == MemoryBudget.minimum)
    #expect(MemoryBudget.defaultConnections(total: 224 << 20) == 230)
    #expect(MemoryBudget.defaultConnections(total: 1 << 30) == 1024)
  }

  @Test func aDiskLimitBoundsThePageCache() throws {
    #expect(try budget(memory: 8 << 30, diskLimit: 256 << 20).pages == 64 << 20)
  }

  @Test func everyBoundIsApplied() throws {
    let budget = try budget(memory: 192 << 20, connections: 128, diskLimit: 2 << 30)
    var settings = NodeSettings(
      clusterName: "c", clusterID: "00", node: .init(1), addresses: [], version: "0", seed: 1)
    var journal = DiskBudget(limit: 2 << 30).journal
    var edge = EdgeLimits()
    budget.apply(to: &settings)
    budget.apply(to: &journal)
    budget.apply(to: &edge)
    #expect(settings.raft.cacheBytesMax == 6 << 20 && settings.raft.unappliedBytesMax == 12 << 20)
    #expect(settings.limits.requestBytesMax == 24 << 20 && settings.limits.replyBytesMax == 16 << 20)
    #expect(settings.limits.outboxBytesMax == 24 << 20 && settings.limits.recoveredBytesMax == 6 << 20)
    #expect(journal.waitingBytesMax == 12 << 20)
    #expect(edge.connectionsMax == 128 && edge.connectionBytesMax == 16 << 20)
    #expect(edge.bodyBytesMax == 16 << 20 && edge.linkBytesMax == 24 << 20)
    #expect(edge.admission.bufferedBytesMax == 16 << 20 && edge.admission.requestBytes.hard == 24 << 20)
    // The API's largest request and largest page fit in an idle node.
    #expect(edge.http.bodyBytesMax == 16 << 20 && settings.limits.requestBytesMax >= edge.http.bodyBytesMax)
    #expect(edge.linkBytesMax >= LinkFrame.payloadBytesMax)
  }

  @Test func onlyABusyLaneWithSpareMemoryAsksForHugePages() {
    var policy = HugePagePolicy()
    func mebibytes(second: UInt64, percent: Int = 50, headroom: UInt64, lanes: Int = 1) -> Int? {
      let now = Instant.zero + .seconds(second)
      let bytes = policy.heapBytesToCollapse(
        at: now, utilizationPercent: percent, headroom: headroom << 20, lanes: lanes)
      return bytes.map { $0 >> 20 }
    }
    #expect(mebibytes(second: 1, percent: 2, headroom: 1024) == nil)
    #expect(mebibytes(second: 2, headroom: 128) == nil)
    #expect(mebibytes(second: 3, headroom: 1024) == 64)
    #expect(mebibytes(second: 4, headroom: 1024) == nil)
    #expect(mebibytes(second: 5, headroom: 256, lanes: 8) == 8)
  }

  @Test func memoryIsLowOnlyIfTrimmingDoesNotHelpAndIsReportedOnlyIfItLasts() throws {
    var monitor = MemoryMonitor(try budget(memory: 192 << 20))
    var resident: UInt64 = 170 << 20
    func update(second: UInt64, trimmedTo trimmed: UInt64) {
      monitor.update(at: .zero + .seconds(second), traffic: 0, measure: { resident }, trim: { resident = trimmed })
    }
    update(second: 1, trimmedTo: 150 << 20)
    #expect(!monitor.isLow)
    #expect(!monitor.isDue(at: .zero + .seconds(1), traffic: 1 << 20))
    #expect(monitor.isDue(at: .zero + .seconds(1), traffic: 2 << 20))
    resident = 170 << 20
    update(second: 2, trimmedTo: 165 << 20)
    #expect(monitor.isLow && monitor.problems.isEmpty)
    update(second: 32, trimmedTo: 165 << 20)
    #expect(monitor.problems.count == 1)
    update(second: 33, trimmedTo: 100 << 20)
    #expect(!monitor.isLow && monitor.problems.isEmpty)
  }

  @Test func whileMemoryIsLowLargeRequestsRunOneAtATime() {
    let admission = AdmissionController(limits: AdmissionLimits(), connectionsMax: 16)
    admission.open(slot: 0)
    admission.isMemoryLow = true
    #expect(admission.rejection(.batch, bytes: 16 << 20, slot: 0) == nil)
    let body = [UInt8](repeating: 32, count: 2 << 20)
    var request = Request(id: RequestID(1 << 32), deadline: .never, operation: .batch(body: body))
    #expect(admission.submit(&request, .batch, slot: 0))
    #expect(admission.rejection(.batch, bytes: 64 << 10, slot: 0)?.code == .overloaded)
    #expect(admission.rejection(.write, bytes: 100, slot: 0) == nil)
    admission.isMemoryLow = false
    #expect(admission.rejection(.batch, bytes: 64 << 10, slot: 0) == nil)
  }
}
