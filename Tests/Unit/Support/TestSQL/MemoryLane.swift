import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// Serves the block reads of a `MemoryNode`, and runs the helpers of parallel scans in an order that a seed decides.
final class MemoryLane: SessionLane, BlockReads {
  let blockRows: Int
  /// The reads that have been served, and those of them that helpers have made.
  private(set) var reads = 0
  private(set) var helperReads = 0

  private unowned let node: MemoryNode
  /// One in this many reads is declined. With 0, none is.
  private let declinePeriod: UInt64
  private var random: SeededRandom
  private var helpers: [(helper: any ScanHelper, hasBlock: Bool)] = []

  init(_ node: MemoryNode, blockRows: Int, declinePeriod: UInt64 = 0, seed: UInt64 = 1) {
    self.node = node
    self.blockRows = blockRows
    self.declinePeriod = declinePeriod
    random = SeededRandom(seed: seed)
  }

  func visit(_ body: (any BlockReads) -> Void) { body(self) }

  func start(_ helper: any ScanHelper, helpersMax: Int) -> Bool {
    guard helpers.count < helpersMax else { return false }
    helpers.append((helper, false))
    return true
  }

  func wait(until isReady: @escaping () -> Bool) {
    while !isReady() {
      let position = Int(random.below(UInt64(helpers.count)))
      let helper = helpers[position].helper
      if helpers[position].hasBlock { helper.process() }
      if helper.read(from: self) {
        helpers[position].hasBlock = true
        helperReads += 1
      } else {
        helpers.remove(at: position)
      }
    }
  }

  private func serves() -> Bool {
    guard declinePeriod == 0 || !random.chance(1, outOf: declinePeriod) else { return false }
    reads += 1
    return true
  }

  func scan(_ range: KeyRange, at timestamp: Timestamp, in slot: SessionRequest.Slot, into block: RowBlock)
    -> DirectScan
  {
    guard serves() else { return .declined }
    var rest = node.rows(in: range)[...]
    while let row = rest.popFirst() {
      withBytes(row.key, row.row) { block.append(key: $0, row: $1) }
      if block.isFull, !rest.isEmpty, let next = range.rest(after: range.through(row.key)) {
        return .partial(rest: next)
      }
    }
    return .complete
  }

  /// A declined read stands for a missing page.
  func readAhead(_ range: KeyRange, at timestamp: Timestamp, in slot: SessionRequest.Slot) -> Bool { declinePeriod > 0 }

  func get(
    _ keys: RowBlock, from start: Int, at timestamp: Timestamp, in slot: SessionRequest.Slot, into block: RowBlock
  )
    -> Int
  {
    guard serves() else { return start }
    var next = start
    while next < keys.count, !block.isFull {
      for row in node.rows(in: KeyRange(only: Array(keys.key(at: next)))) {
        withBytes(row.key, row.row) { block.append(key: $0, row: $1) }
      }
      next += 1
    }
    return next
  }
}
