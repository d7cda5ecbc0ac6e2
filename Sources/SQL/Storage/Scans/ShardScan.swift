import FSAPI
import FSSQLTypes
import FSTables

/// Runs a `ScanProgram` on a range, on several shards at a time. Results are returned in scan order.
///
/// How far it reads ahead depends on what is known about its consumer (Docs/Decisions/0193):
///
/// | The consumer | Shards in a request | Results in a request |
/// |---|---|---|
/// | Reads all rows | `widthMax` | `TransactionLimits.resultsMax` from each shard |
/// | Asks for whole batches | 1, and then twice as many each time | About as many as it has read |
/// | Asks for fewer rows | The same | 1 from each shard |
package final class ShardScan {
  /// A part of the range, usually within one shard.
  private struct Part {
    var results: ArraySlice<ScanResult> = []
    /// Nil if the part has been read completely.
    var rest: KeyRange?
  }

  private typealias ActivePart = (index: Int, range: KeyRange)

  /// A change affects only later requests.
  package var program: ScanProgram
  private let layout: TableLayout
  private let environment: any StorageEnvironment
  private var parts: ArraySlice<Part>
  /// The number of parts that the next request reads.
  private var width: Int
  private let memory: MemoryReservation
  /// Pays for the results that other scans' requests have brought, until `memory` does.
  private var held: [HeldResult] = []
  private let isReadToEnd: Bool

  private static let widthMax = 8
  private static let waitingBytesMax = 12 << 20

  package init(
    _ program: ScanProgram, on range: KeyRange, isReadToEnd: Bool, _ layout: TableLayout,
    _ environment: any StorageEnvironment
  ) {
    self.isReadToEnd = isReadToEnd
    self.program = layout.adapting(program)
    self.layout = layout
    self.environment = environment
    parts = (isReadToEnd ? environment.storage.divide(range) : [range]).map { Part(rest: $0) }[...]
    width = isReadToEnd ? Self.widthMax : 1
    memory = MemoryReservation(environment.memory)
  }

  /// Whether anything is left but `rest`. If not, the caller can continue without this scan.
  package var hasSeveralParts: Bool { parts.count > 1 || parts.first?.results.isEmpty == false }
  /// What is left of the first part.
  package var rest: KeyRange? { parts.first?.rest }

  /// Returns the next result, which has up to about `limit` rows and may be empty. It sends at most one request.
  ///
  /// - Parameter resultsRead: The number of results that the consumer has read, also from earlier scans of the range.
  package func next(limit: Int, resultsRead: Int) throws -> ScanResult {
    if parts.first?.results.isEmpty == true { try fetch(limit: limit, resultsRead: resultsRead) }
    let result = parts.isEmpty ? nil : parts[parts.startIndex].results.popFirst()
    removeFinishedParts()
    guard result?.hasInvalidRow != true else { throw layout.corruption }
    return result ?? ScanResult()
  }

  /// Adds the next read to the request of another scan. Results accumulate only for a consumer that wants whole batches.
  package func offer(limit: Int, resultsRead: Int, to reads: ExtraReads) {
    let waiting = parts.reduce(0) { $0 + $1.results.count }
    guard waiting == 0 || limit >= ScanResult.countMax else { return }
    if waiting == 0 { held = [] }
    let active = activeParts(countMax: min(width, reads.responsesLeft))
    guard !active.isEmpty else { return }
    let results = resultsPerPart(of: active.count, limit: limit, resultsRead: resultsRead + waiting)
    let call = SessionCall.evaluate(active.map { $0.range }, program, limit: results * limit)
    reads.add(call, responses: active.count) { [self] result, memory in
      guard case .evaluated(let ranges) = result else { preconditionFailure("the call returns its ranges") }
      held.append(memory)
      add(ranges, to: active)
      removeFinishedParts()
    }
  }

  private func removeFinishedParts() {
    while let first = parts.first, first.results.isEmpty, first.rest == nil { parts.removeFirst() }
  }

  /// Continues the first part, and later ones as long as their waiting results need little memory.
  private func fetch(limit: Int, resultsRead: Int) throws {
    try environment.checkInterrupt()
    let waiting = parts.reduce(0) { $1.results.reduce($0) { $0 + 64 + $1.byteCount } }
    held = []
    memory.releaseAll()
    try memory.add(waiting)
    let free = environment.freeMemoryBytes
    let partsMax = (min(free / 8, Self.waitingBytesMax) - waiting) / TransactionLimits.responseBytes
    let active = activeParts(countMax: min(width, partsMax))
    width = min(2 * width, Self.widthMax)
    let results = partsMax > 0 ? resultsPerPart(of: active.count, limit: limit, resultsRead: resultsRead) : 1
    add(try environment.storage.evaluate(active.map { $0.range }, program, limit: results * limit), to: active)
  }

  /// Returns the first parts that have not been read completely. There is at least one, unless all have.
  private func activeParts(countMax: Int) -> [ActivePart] {
    let all: [ActivePart] = parts.indices.compactMap { index in parts[index].rest.map { (index: index, range: $0) } }
    return Array(all.prefix(max(1, countMax)))
  }

  private func resultsPerPart(of count: Int, limit: Int, resultsRead: Int) -> Int {
    guard limit >= ScanResult.countMax else { return 1 }
    return min(isReadToEnd ? .max : max(1, resultsRead / count), TransactionLimits.resultsMax)
  }

  private func add(_ ranges: [EvaluatedRange], to active: [ActivePart]) {
    for (part, range) in zip(active, ranges).reversed() {
      if !range.result.isEmpty { parts[part.index].results.append(range.result) }
      for result in range.laterResults where !result.isEmpty { parts[part.index].results.append(result) }
      parts[part.index].rest = range.rest.first
      parts.insert(contentsOf: range.rest.dropFirst().map { Part(rest: $0) }, at: part.index + 1)
    }
  }
}
