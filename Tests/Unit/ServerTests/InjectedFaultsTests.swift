import FSPrimitives
import FSRing
import Glibc
import Testing

@testable import FSServer

/// Tests which operations each fault of `PUT /v1/faults` affects.
@Suite struct InjectedFaultsTests {
  private let faults = InjectedFaults()

  private func failure(_ operation: RingOperation, _ kind: TokenKind) -> Int32? {
    faults.decide(operation, descriptor: 3, token: Token(kind).rawValue, count: 0).map { -$0 }
  }

  private func delay(_ kind: TokenKind, slot: Int) -> Nanoseconds {
    faults.delay(of: Completion(token: Token(kind, slot).rawValue, result: 1, flags: 0))
  }

  @Test func aBrokenDiskFailsWritesOnly() {
    faults.apply(FaultChange(isDiskBroken: true))
    #expect(failure(.write, .logWrite) == EIO)
    #expect(failure(.synchronize, .pageSync) == EIO)
    #expect(failure(.read, .pageRead) == nil)
    #expect(failure(.send, .send) == nil)
    #expect(faults.injected == 2)
  }

  @Test func aFullDiskFailsGrowthOnlyUntilItIsHealed() {
    faults.apply(FaultChange(isDiskFull: true))
    faults.apply(FaultChange(clockAhead: 1))
    #expect(failure(.allocate, .segment) == ENOSPC)
    #expect(failure(.allocate, .pageGrow) == ENOSPC)
    #expect(failure(.write, .logWrite) == nil)
    faults.apply(FaultChange(isDiskFull: false))
    #expect(failure(.allocate, .segment) == nil)
  }

  @Test func aSlowNetworkDelaysPeersButNotClients() {
    faults.isPeer = { $0 == 7 }
    faults.apply(FaultChange(networkDelay: .milliseconds(50)))
    #expect(delay(.receive, slot: 7) == Nanoseconds.milliseconds(50))
    #expect(delay(.receive, slot: 8) == Nanoseconds.zero)
    #expect(delay(.logWrite, slot: 7) == Nanoseconds.zero)
  }
}
