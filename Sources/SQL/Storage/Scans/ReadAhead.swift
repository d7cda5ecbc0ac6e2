import FSAPI
import FSSQLTypes
import FSTables

// A scan that has to send a request lets other scans of its statement add the reads that they are going to need. The node executes all
// of them at the same time, and each of the other scans keeps its result until it is pulled (Docs/Decisions/0206).
//
// A scan's position advances only when it receives a result. A read that is not admitted or is dropped therefore costs only time: the
// scan makes it again in its turn. But the request waits for all its reads, and a shard that is unavailable fails the statement.

/// The scans whose reads can travel with those of the scan that is being pulled.
package protocol ReadAheadSource: AnyObject {
  /// Returns nil if the request should travel alone. It may send requests of its own.
  func collectReads() throws -> ExtraReads?
}

/// Limits the memory of the results that wait for their scans.
package final class ReadAheadBudget {
  fileprivate var heldBytes = 0

  /// A statement's other operators keep at least two thirds of its memory.
  private static let shareDivisor = 3
  private static let bytesMax = SessionRequest.concurrentReadsMax * TransactionLimits.responseBytes

  package init() {}

  /// The number of further responses of the maximum size that fit.
  fileprivate func responsesMax(freeBytes: Int) -> Int {
    let total = min(freeBytes / Self.shareDivisor + heldBytes / Self.shareDivisor, Self.bytesMax)
    return min((total - heldBytes) / TransactionLimits.responseBytes, SessionRequest.concurrentReadsMax - 1)
  }
}

/// Pays for one result that was read ahead, until it is released.
final class HeldResult {
  private let budget: ReadAheadBudget
  private let memory: MemoryReservation

  fileprivate init(_ memory: MemoryReservation, in budget: ReadAheadBudget) {
    self.budget = budget
    self.memory = memory
    budget.heldBytes += memory.bytes
  }

  deinit { budget.heldBytes -= memory.bytes }
}

/// The reads that are added to one request.
package final class ExtraReads {
  typealias Receiver = (SessionResult, HeldResult) -> Void

  private(set) var calls: [SessionCall] = []
  private var receivers: [Receiver] = []
  private var scans: [ObjectIdentifier] = []
  /// The responses that further calls may cause.
  private(set) var responsesLeft: Int
  private let budget: ReadAheadBudget
  private let memory: MemoryAccount

  /// `sender` is the scan whose request it is.
  package init(sender: AnyObject, _ budget: ReadAheadBudget, _ environment: any StorageEnvironment) {
    scans = [ObjectIdentifier(sender)]
    responsesLeft = budget.responsesMax(freeBytes: environment.freeMemoryBytes)
    self.budget = budget
    memory = environment.memory
  }

  package var isFull: Bool { responsesLeft <= 0 }

  /// Returns true if a scan may add a read, which it may do once.
  package func admits(_ scan: AnyObject) -> Bool {
    guard !isFull, !scans.contains(ObjectIdentifier(scan)) else { return false }
    scans.append(ObjectIdentifier(scan))
    return true
  }

  func add(_ call: SessionCall, responses: Int = 1, receive: @escaping Receiver) {
    precondition(call.readsRows, "only reads at the snapshot are independent of each other")
    calls.append(call)
    receivers.append(receive)
    responsesLeft -= responses
  }

  /// Passes each result to its scan, unless the statement lacks the memory for it.
  func deliver(_ results: ArraySlice<SessionResult>) {
    for (result, receive) in zip(results, receivers) {
      guard let reservation = try? MemoryReservation(memory, bytes: Self.byteCount(of: result)) else { continue }
      receive(result, HeldResult(reservation, in: budget))
    }
  }

  private static func byteCount(of result: SessionResult) -> Int {
    let overhead = 96
    var bytes = overhead
    switch result {
    case .rows(let rows): for row in rows { bytes += overhead + (row?.count ?? 0) }
    case .pages(let scanned): for row in scanned.rows { bytes += overhead + row.key.count + row.row.count }
    case .evaluated(let ranges):
      for range in ranges {
        for part in [range.result] + range.laterResults { bytes += overhead + part.byteCount }
      }
    default: preconditionFailure("no other result is read ahead")
    }
    return bytes
  }
}
