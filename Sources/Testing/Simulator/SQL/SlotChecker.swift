import FSEncoding
import FSPrimitives

/// Checks the messages of `SlotWorkload`'s slots against the rules on which PostgreSQL's consumers rely.
///
/// - Begin has the commit LSN. Header LSNs increase, those of rows are below the commit LSN, and Commit's is the higher end LSN.
/// - An LSN has the same row in every slot and each time.
/// - A slot has exactly the transactions that commit at or after its consistent point and its confirmed LSN.
/// - A transaction commits after every LSN that was announced before it began.
/// - Each old row is the previous new one, and no prefix of the rows violates the unique index.
/// - A transaction has every change that was not rolled back, in order.
final class SlotChecker {
  /// A message of pgoutput.
  struct Message {
    let lsn: UInt64
    let bytes: [UInt8]

    /// Returns nil for a Relation message, whose LSN means nothing.
    init?(lsn: String, hex: String) {
      let digits: [UInt8] = hex.utf8.compactMap { Hex.value($0) }
      self.lsn = UInt64(lsn) ?? 0
      bytes = stride(from: 0, to: digits.count, by: 2).map { (start: Int) -> UInt8 in
        digits[start] << 4 | digits[start + 1]
      }
      if kind == "R" { return nil }
    }

    var kind: Unicode.Scalar { Unicode.Scalar(bytes[0]) }

    func number(at offset: Int, size: Int = 8) -> UInt64 {
      bytes[offset..<offset + size].reduce(0) { (sum: UInt64, byte: UInt8) in sum << 8 | UInt64(byte) }
    }

    /// The old row, the new row, or both. A value that is null, unchanged or not an integer is `Int.min`.
    var tuples: [[Int]] {
      var tuples: [[Int]] = []
      var offset = 5
      while offset < bytes.count {
        var values: [Int] = []
        let count = number(at: offset + 1, size: 2)
        offset += 3
        for _ in 0..<count {
          guard bytes[offset] == UInt8(ascii: "t") else {
            values.append(.min)
            offset += 1
            continue
          }
          let end = offset + 5 + Int(number(at: offset + 1, size: 4))
          values.append(Int(String(decoding: bytes[offset + 5..<end], as: UTF8.self)) ?? .min)
          offset = end
        }
        tuples.append(values)
      }
      return tuples
    }
  }

  /// What the consumer of one slot knows.
  final class Replica {
    /// The slot's confirmed LSN is between these.
    var confirmed: UInt64 = 0
    var requested: UInt64 = 0
    /// The writes that had committed before the slot's creation, and the first one that began after it.
    fileprivate var earlier: [Int] = []
    fileprivate var firstWrite = 0
    fileprivate var commitLSNs: [UInt64] = []
    /// Never iterated.
    fileprivate var receipts: Set<Int> = []
    /// The parts that the slot has mentioned, by id. A deleted one is empty.
    fileprivate var parts: [(id: Int, row: [Int])] = []
  }

  private let fail: (String, String) -> Void
  private(set) var highestLSN: UInt64 = 0
  /// The numbers of the acknowledged writes.
  private(set) var committed: [Int] = []
  /// For each write, `highestLSN` at its begin.
  private var floors: [UInt64] = []
  /// For each write, whether it changes `outbox`.
  private var usesOutbox: [Bool] = []
  /// The dictionaries are never iterated.
  private var rowsByLSN: [UInt64: [UInt8]] = [:]
  private var lsnsByReceipt: [Int: UInt64] = [:]

  init(fail: @escaping (String, String) -> Void) { self.fail = fail }

  private func require(_ holds: Bool, _ rule: String, _ detail: @autoclosure () -> String) {
    if !holds { fail(rule, detail()) }
  }

  /// Returns the write's number.
  func beginWrite(usesOutbox: Bool) -> Int {
    self.usesOutbox.append(usesOutbox)
    floors.append(highestLSN)
    return floors.count - 1
  }

  func noteCommitted(_ write: Int) { committed.append(write) }

  /// `floor` is `highestLSN` before the LSN was requested.
  func checkCurrent(_ lsn: UInt64, floor: UInt64) {
    require(lsn >= floor, "an announced LSN is durable", "\(lsn) follows \(floor)")
    highestLSN = max(highestLSN, lsn)
  }

  func makeReplica(at point: UInt64, after earlier: [Int]) -> Replica {
    let replica = Replica()
    replica.confirmed = point
    replica.requested = point
    replica.earlier = earlier
    replica.firstWrite = floors.count
    return replica
  }

  /// Checks and applies one read. `writes` is `committed` before the read, unless that was limited.
  func check(_ messages: [Message], of replica: Replica, expecting writes: [Int]?) {
    let lsns = messages.map { $0.lsn }
    require(zip([0] + lsns, lsns).allSatisfy(<), "LSNs increase", "\(lsns)")
    highestLSN = max(highestLSN, lsns.last ?? 0)
    var commitLSNs: [UInt64] = []
    var rest = messages[...]
    while let end = rest.firstIndex(where: { $0.kind == "C" }) {
      commitLSNs.append(check(transaction: Array(rest[...end]), of: replica))
      rest = rest[(end + 1)...]
    }
    require(rest.isEmpty, "a slot returns whole transactions", "\(lsns)")
    guard let writes else { return }
    let unconfirmed = replica.commitLSNs.filter { $0 >= replica.requested && !commitLSNs.contains($0) }
    require(unconfirmed.isEmpty, "a slot repeats what is not confirmed", "it lacks the commits \(unconfirmed)")
    let missing = writes.filter { $0 >= replica.firstWrite && !replica.receipts.contains($0) }
    require(missing.isEmpty, "a slot has every transaction", "it lacks the writes \(missing)")
  }

  /// Returns the commit LSN.
  private func check(transaction messages: [Message], of replica: Replica) -> UInt64 {
    let last = messages[messages.count - 1]
    let commit = last.number(at: 2)
    let end = last.number(at: 10)
    require(messages[0].kind == "B" && messages[0].number(at: 1) == commit, "Begin has the commit LSN", "\(commit)")
    require(
      commit < end && last.lsn == end, "a transaction ends after its commit LSN", "\(commit), \(end), \(last.lsn)")
    require(commit >= replica.confirmed, "a slot omits what is confirmed", "\(commit) is before \(replica.confirmed)")
    let isNew = commit > replica.commitLSNs.last ?? 0
    if isNew { replica.commitLSNs.append(commit) }
    for row in messages.dropFirst().dropLast() {
      require(row.lsn < commit, "rows precede their commit LSN", "\(row.lsn) of \(commit)")
      let known = rowsByLSN.updateValue(row.bytes, forKey: row.lsn) ?? row.bytes
      require(known == row.bytes, "an LSN always has the same row", "\(row.lsn) now has \(row.tuples)")
      if isNew, row.tuples[0].count != Self.outboxColumns { apply(row, to: replica) }
    }
    checkOutbox(among: Array(messages.dropFirst().dropLast()))
    return commit
  }

  private static let outboxColumns = 2

  /// Returns the kind and the tuples of each change that a write makes to `outbox`.
  private static func outboxRows(of write: Int) -> [String] {
    let low = 2 * write
    let high = low + 1
    let rows: [(kind: String, tuples: [[Int]])] = [
      ("I", [[high, 1]]), ("I", [[low, 2]]), ("U", [[high, 1], [high, 3]]), ("D", [[low, 2]]),
      ("U", [[high, 3], [low, 3]]), ("D", [[low, 3]]),
    ]
    return rows.map { "\($0.kind) \($0.tuples)" }
  }

  /// The changes of `outbox` directly precede the receipt.
  private func checkOutbox(among rows: [Message]) {
    guard let write = rows.first(where: { $0.tuples[0].count == 1 })?.tuples[0][0], usesOutbox[write] else { return }
    let expected = Self.outboxRows(of: write) + ["I \([[write]])"]
    let found: [String] = rows.drop { $0.tuples[0].count > Self.outboxColumns }.map { "\($0.kind) \($0.tuples)" }
    require(found == expected, "a transaction has every change, in order", "write \(write) has \(found)")
  }

  private func apply(_ row: Message, to replica: Replica) {
    let tuples = row.tuples
    let id = tuples[0][0]
    guard tuples[0].count > 1 else { return apply(receipt: id, at: row.lsn, to: replica) }
    let old: [Int] = row.kind == "I" ? [] : tuples[0]
    let new: [Int] = row.kind == "D" ? [] : tuples[tuples.count - 1]
    let known = replica.parts.first { $0.id == id }?.row ?? old
    require(known == old, "a change continues the previous one", "part \(known) is changed from \(old) to \(new)")
    replica.parts.removeAll { $0.id == id }
    let isUnique = new.isEmpty || !replica.parts.contains { $0.row.dropFirst().first == new[1] }
    require(isUnique, "a unique index accepts each row", "\(new) among \(replica.parts)")
    replica.parts.append((id, new))
  }

  private func apply(receipt write: Int, at lsn: UInt64, to replica: Replica) {
    let isFirst = replica.receipts.insert(write).inserted && !replica.earlier.contains(write)
    require(isFirst, "a consumer gets a transaction once", "write \(write)")
    require(lsn > floors[write], "an announced LSN is final", "write \(write) has \(lsn) after \(floors[write])")
    let known = lsnsByReceipt.updateValue(lsn, forKey: write) ?? lsn
    require(known == lsn, "all slots share one numbering", "write \(write) has \(known) and \(lsn)")
  }
}
