import FSEncoding
import FSPrimitives
import FSSQLTypes

/// The values of `ctid` that a session's transaction has shown (Docs/Decisions/0229).
///
/// Rows are stored by key and have no position, so a `ctid` is a handle for a key together with the row's contents. A row that is
/// updated, or deleted and inserted again with other values, therefore gets a new handle, as in PostgreSQL.
///
/// The handles of a transaction are consecutive within extents of blocks, and each extent comes from the database's
/// `TransactionCounter`. The session's next transaction continues in the last extent.
///
/// Invariants:
///
/// 1. No number is assigned twice, by this session or by another one, until the counter has advanced by 2³⁰.
/// 2. Only the handles of the current transaction are found.
/// 3. Each handle is within `TupleIDs.handleBlocks` and `TupleIDs.offsets`.
final class RowHandles {
  /// Consecutive blocks. They wrap around at the end of `TupleIDs.handleBlocks`.
  private struct Extent {
    /// The distance of the first block from the start of `TupleIDs.handleBlocks`.
    let start: Int
    let blockCount: Int
    /// The position of the extent's first handle. It is negative if earlier transactions have used a part of the extent.
    var firstPosition: Int

    var endPosition: Int { firstPosition + blockCount * TupleIDs.offsets.count }

    /// Returns the number of the extent's blocks that precede a block, or nil if the block is outside the extent.
    func index(ofBlock distance: Int) -> Int? {
      let index = (distance - start + TupleIDs.handleBlocks.count) % TupleIDs.handleBlocks.count
      return index < blockCount ? index : nil
    }

    func overlaps(_ other: Extent) -> Bool { index(ofBlock: other.start) != nil || other.index(ofBlock: start) != nil }
  }

  /// The keys in the order of their handles. Each ends at its element of `ends`.
  private var keys: [UInt8] = []
  private var ends: [Int] = []
  /// The position of each handle by a hash of its key and its row. Never iterated.
  private var positions: [UInt64: Int] = [:]
  /// The extents of this transaction, in the order of their positions.
  private var extents: [Extent] = []
  private let memory: MemoryReservation
  /// Keeps a client from choosing rows with equal hashes.
  private let seed: UInt64

  /// Each extent costs a request. A session's first extent has one block, and each further one twice as many, up to this number.
  private static let extentBlocksMax = 256
  /// The memory of a handle apart from its key, with the spare capacity of the collections.
  private static let handleBytes = 56

  init(_ account: MemoryAccount, seed: UInt64) {
    memory = MemoryReservation(account)
    self.seed = seed
  }

  /// Returns the `ctid` of a stored row, and assigns one if the transaction has not shown the row. Throws 53200.
  func handle(key: [UInt8], row: [UInt8], in transaction: SQLTransaction) throws -> Datum {
    let keyHash = key.withUnsafeBytes { stableHash($0, seed: seed) }
    var hash = row.withUnsafeBytes { stableHash($0, seed: keyHash) }
    #if PLANTED_BUGS
      if PlantedBug.ctidIgnoresContents.isPlanted { hash = keyHash }
    #endif
    while let position = positions[hash] {
      if self.key(at: position).elementsEqual(key) { return handle(at: position) }
      hash &+= 1
    }
    transaction.hasIdentifiers = true
    if ends.count == extents.last?.endPosition ?? 0 { extents.append(try newExtent(transaction)) }
    try memory.add(2 * key.count + Self.handleBytes)
    positions[hash] = ends.count
    keys += key
    ends.append(keys.count)
    return handle(at: ends.count - 1)
  }

  /// Returns nil unless the value is a handle of this transaction.
  func key(of handle: Datum) -> [UInt8]? { position(of: handle).map { Array(key(at: $0)) } }

  func contains(_ handle: Datum) -> Bool { position(of: handle) != nil }

  func transactionEnded() {
    guard !ends.isEmpty else { return }
    extents.removeFirst(extents.count - 1)
    extents[0].firstPosition -= ends.count
    keys = []
    ends = []
    positions = [:]
    memory.releaseAll()
  }

  private func key(at position: Int) -> ArraySlice<UInt8> {
    keys[(position == 0 ? 0 : ends[position - 1])..<ends[position]]
  }

  private func handle(at position: Int) -> Datum {
    guard let extent = extents.last(where: { $0.firstPosition <= position }) else {
      preconditionFailure("each position has an extent")
    }
    let (index, offset) = (position - extent.firstPosition).quotientAndRemainder(dividingBy: TupleIDs.offsets.count)
    let block = TupleIDs.handleBlocks.lowerBound + (extent.start + index) % TupleIDs.handleBlocks.count
    return TupleIDs.make(block: block, offset: TupleIDs.offsets.lowerBound + offset)
  }

  private func position(of handle: Datum) -> Int? {
    let (block, offset) = TupleIDs.parts(of: handle)
    guard TupleIDs.handleBlocks.contains(block), TupleIDs.offsets.contains(offset) else { return nil }
    for extent in extents {
      guard let index = extent.index(ofBlock: block - TupleIDs.handleBlocks.lowerBound) else { continue }
      let position = extent.firstPosition + index * TupleIDs.offsets.count + offset - TupleIDs.offsets.lowerBound
      return ends.indices.contains(position) ? position : nil
    }
    return nil
  }

  private func newExtent(_ transaction: SQLTransaction) throws -> Extent {
    let blockCount = extents.last.map { min(2 * $0.blockCount, Self.extentBlocksMax) } ?? 1
    while true {
      let start = Int(try takeBlocks(count: blockCount, transaction) % UInt64(TupleIDs.handleBlocks.count))
      let extent = Extent(start: start, blockCount: blockCount, firstPosition: ends.count)
      if !extents.contains(where: extent.overlaps) { return extent }
    }
  }

  /// Returns the first of `count` numbers. The counter cannot be written on a standby, or on a full disk from which a client wants
  /// to delete rows. The number is then random.
  private func takeBlocks(count: Int, _ transaction: SQLTransaction) throws -> UInt64 {
    #if PLANTED_BUGS
      if PlantedBug.ctidBlockShared.isPlanted { return UInt64(extents.last.map { $0.start + $0.blockCount } ?? 0) }
    #endif
    if !transaction.node.isStandby {
      do {
        return UInt64(try TransactionCounter(transaction).take(count: count))
      } catch let error as SQLError where error.state == .diskFull {}
    }
    return transaction.node.host.random()
  }
}
