import Primitives

// A batch that is too large for one command is cut into parts (Docs/Decisions/0032). Each goes into the tree by an entry of its own, where
// no reader looks. One last entry, which is committed whole or not at all, then holds
//
//     check 0 … check n-1     run a part's operations, change no row, and add their outcomes to the verdict
//     conclude                answers with the verdict; its version is that of all rows
//     write 0 … write n-1     run them again, for good if all of them held, and remove the part
//
// All operations on one row are in one part, so no part depends on another. A shard has one place for parts: its leader stages one batch
// at a time. What a leader has left there expires as idempotency records do, and is counted with them.
//
//     state key   value, little-endian
//     33          the verdict: version 8 | parts 1 | commands that have done their share 2 | reply
//     33 | part   until 8 | version 8 | fingerprint 8 | count 2 | of each operation: position in the batch 2, the operation

/// A batch in parts, on the leader. `CommandWriter` makes its commands.
package struct StagedBatch: Sendable {
  /// What it would be in one piece, with what makes it take effect once in front: so many bytes, none without an idempotency key.
  let command: [UInt8]
  let onceBytes: Int
  /// Where the operations stand in it.
  let operations: [Range<Int>]
  /// Of each the positions of its operations, rising.
  let parts: [[UInt16]]
  let fingerprint: UInt64
  /// Of its first operation, by which its shard and the record of its outcome are found.
  let firstKey: [UInt8]
  let hasDeletes: Bool

  package var partCount: Int { parts.count }
  package var byteCount: Int { command.count }

  /// - Parameters:
  ///   - command: a batch that `CommandWriter` has made, with or without an idempotency key.
  ///   - partOperations: a part has no more, unless they are of one row.
  /// - Throws: `tooLarge` when the operations on one row do not fit into a part.
  init(_ command: [UInt8], hasDeletes: Bool, partOperations: Int) throws(Refusal) {
    (self.command, self.hasDeletes) = (command, hasDeletes)
    (onceBytes, operations, parts, fingerprint, firstKey) = try command.withBytes { (command) throws(Refusal) in
      let start = OnceView(command) == nil ? 0 : OnceView.headerBytes
      let all = Self.operations(of: command, from: start + 4)
      return (
        start, all.map(\.bytes), try Self.parts(of: all, partOperations), stableHash(command.rest(start)),
        Array(all[0].key)
      )
    }
  }

  private static func parts(of all: [Operation], _ partOperations: Int) throws(Refusal) -> [[UInt16]] {
    let rows = try rows(of: all)
    var (parts, partOfRow, filled) = ([[UInt16]](), [Int](), Row(count: partOperations))
    for row in rows.sizes {
      if filled.count + row.count > partOperations || filled.bytes + row.bytes > TableLimits.partBytesMax {
        parts.append([])
        filled = Row()
      }
      (filled.count, filled.bytes) = (filled.count + row.count, filled.bytes + row.bytes)
      partOfRow.append(parts.count - 1)
    }
    precondition(parts.count <= UInt8.max, "the limits of a batch leave it few parts")
    for (position, row) in rows.ofOperation.enumerated() { parts[partOfRow[row]].append(UInt16(position)) }
    return parts
  }

  private typealias Operation = (key: UnsafeRawBufferPointer, bytes: Range<Int>)

  /// The operations on a row; or on several whose keys have the same hash, which does no harm.
  private struct Row {
    var count = 0
    var bytes = 0
  }

  private static func operations(of command: UnsafeRawBufferPointer, from offset: Int) -> [Operation] {
    var reader = ByteReader(command, offset: offset)
    var all: [Operation] = []
    while !reader.isAtEnd {
      let start = reader.offset
      guard let view = try? OperationView(from: &reader) else { preconditionFailure("a batch of our own making") }
      all.append((view.stateKey, start..<reader.offset))
    }
    return all
  }

  /// In the order of their first operations.
  private static func rows(of all: [Operation]) throws(Refusal) -> (
    sizes: [Row], ofOperation: [Int]
  ) {
    var (sizes, ofOperation) = ([Row](), [Int]())
    var byHash = [UInt64: Int](minimumCapacity: all.count)
    for (position, operation) in all.enumerated() {
      let hash = stableHash(operation.key)
      let row = byHash[hash] ?? sizes.count
      if row == sizes.count {
        byHash[hash] = row
        sizes.append(Row())
      }
      sizes[row].count += 1
      sizes[row].bytes += operation.bytes.count
      ofOperation.append(row)
      guard sizes[row].count <= TableLimits.partOperationsMax, sizes[row].bytes <= TableLimits.commandBytesMax else {
        throw Refusal(
          .tooLarge,
          "A batch has at most \(TableLimits.partOperationsMax) operations on one row, of \(TableLimits.partBytesMax) bytes together: "
            + "leave out those that later ones undo.", operation: position,
          limit: sizes[row].count > TableLimits.partOperationsMax
            ? TableLimits.partOperationsMax : TableLimits.partBytesMax)
      }
    }
    return (sizes, ofOperation)
  }
}

/// Where a batch stands in the tree.
enum StagedKey {
  static let kind: UInt8 = 0x33
  static let verdict = [kind]
  /// Of a part's value: where its fingerprint stands, and where its count does.
  static let fingerprintOffset = 16
  static let countOffset = 24

  static func part(_ number: UInt8) -> [UInt8] { [kind, number] }
  static func isPart(_ key: UnsafeRawBufferPointer) -> Bool { key.count == 2 && key[0] == kind }

  static func isEntry(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
    isPart(key) ? value.count >= countOffset : key.elementsEqual(verdict) && BatchVerdict(value) != nil
  }
}

/// What the commands of a staged batch's last entry hand on to each other. It is in the tree, since a checkpoint may begin between them.
struct BatchVerdict {
  /// Of the command that concludes.
  var version: Timestamp
  /// `.batch`, with `.malformed` for operations that are not checked yet, or what has failed first.
  var reply: Reply
  var parts: UInt8
  /// Of the entry's commands. A conclusion that refuses is not counted, so nothing is written.
  var done: UInt16 = 0

  /// Whether the command with this place in the entry and this version is the next one: none can have come in between.
  func awaits(_ place: Int, _ own: Timestamp, parts: UInt8) -> Bool {
    parts == self.parts && place == done && own.rawValue &+ UInt64(parts) == version.rawValue &+ UInt64(place)
  }

  var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.write(version.rawValue)
    writer.write(parts)
    writer.write(done)
    reply.encode(into: &writer)
    return writer.bytes
  }

  /// Adds the outcomes of a part, which end with its first failure.
  mutating func add(_ outcomes: [(position: Int, outcome: RowOutcome)]) {
    if let (position, outcome) = outcomes.last, !outcome.isSuccess {
      if case .batchFailed(let earlier, _) = reply, earlier < position { return }
      if reply != .notStaged { reply = .batchFailed(operation: position, outcome) }
    } else if case .batch(var all) = reply {
      reply = .malformed
      for (position, outcome) in outcomes {
        guard position < all.count, all[position] == .malformed else { return }
        all[position] = outcome
      }
      reply = .batch(all)
    }
  }
}

extension BatchVerdict {
  /// Nil when the bytes are none.
  init?(_ value: UnsafeRawBufferPointer) {
    var reader = ByteReader(value)
    do throws(DecodeError) {
      let (version, parts, done) = (
        Timestamp(try reader.read()), try reader.read(UInt8.self), try reader.read(UInt16.self)
      )
      self.init(version: version, reply: try Reply(from: &reader), parts: parts, done: done)
    } catch { return nil }
    guard reader.isAtEnd else { return nil }
  }
}
