import FSEncoding
import FSPrimitives
import FSSQLTypes

/// The values of `ctid` that a session's transaction has shown (Docs/Decisions/0229).
///
/// Rows are stored by key and have no position, so a `ctid` is a handle for a key together with the row's contents. A row that is
/// updated, or deleted and inserted again with other values, therefore gets a new handle, as in PostgreSQL.
///
/// The handles of a transaction are consecutive within blocks, and each block comes from the database's `TransactionCounter`. The
/// session's next transaction continues in the last block.
///
/// Invariants:
///
/// 1. No number is assigned twice, by this session or by another one, until the counter has advanced by 2³².
/// 2. Only the handles of the current transaction are found.
final class RowHandles {
  /// The keys in the order of their handles. Each ends at its element of `ends`.
  private var keys: [UInt8] = []
  private var ends: [Int] = []
  /// The position of each handle by a hash of its key and its row. Never iterated.
  private var positions: [UInt64: Int] = [:]
  /// The blocks of this transaction, and the number of offsets that earlier ones have used in the first.
  private var blocks: [UInt32] = []
  private var skipped = 0
  private let memory: MemoryReservation
  /// Keeps a client from choosing rows with equal hashes.
  private let seed: UInt64

  /// Offsets start at 1, as in PostgreSQL.
  private static let offsetsPerBlock = 0xFFFF
  /// Keeps the first blocks away from the small numbers that scripts for PostgreSQL have as literals.
  private static let firstBlock: Int64 = 1 << 30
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
    if skipped + ends.count == blocks.count * Self.offsetsPerBlock { blocks.append(try newBlock(transaction)) }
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
    skipped += ends.count - (blocks.count - 1) * Self.offsetsPerBlock
    blocks.removeFirst(blocks.count - 1)
    keys = []
    ends = []
    positions = [:]
    memory.releaseAll()
  }

  private func key(at position: Int) -> ArraySlice<UInt8> {
    keys[(position == 0 ? 0 : ends[position - 1])..<ends[position]]
  }

  private func handle(at position: Int) -> Datum {
    let (block, offset) = (skipped + position).quotientAndRemainder(dividingBy: Self.offsetsPerBlock)
    return TransactionTypes.tid(UInt64(blocks[block]) << 16 | UInt64(offset + 1))
  }

  private func position(of handle: Datum) -> Int? {
    let number = TransactionTypes.number(handle)
    let offset = Int(number & 0xFFFF)
    guard offset > 0, let block = blocks.firstIndex(of: UInt32(number >> 16)) else { return nil }
    let position = block * Self.offsetsPerBlock + offset - 1 - skipped
    return ends.indices.contains(position) ? position : nil
  }

  /// The counter cannot be written on a standby, or on a full disk from which a client wants to delete rows. The first block
  /// is then random.
  private func newBlock(_ transaction: SQLTransaction) throws -> UInt32 {
    #if PLANTED_BUGS
      if PlantedBug.ctidBlockShared.isPlanted { return UInt32(blocks.count) }
    #endif
    if !transaction.node.isStandby {
      do {
        return UInt32(truncatingIfNeeded: Self.firstBlock &+ (try TransactionCounter(transaction).take()))
      } catch let error
        as SQLError where error.state == .diskFull
      {}
    }
    return UInt32(truncatingIfNeeded: transaction.node.host.random())
  }
}
