import FSEncoding
import FSPrimitives
import FSSchema

// A batch that is too large for one command is divided into parts (Docs/Decisions/0032). Each part has its own log
// entry and is stored in the tree under a key that readers never see. A final log entry, which commits atomically,
// contains:
//
//     check 0 … check n-1     run a part's operations without changing rows, and add the outcomes to the verdict
//     conclude                replies with the verdict; its version becomes the version of all written rows
//     write 0 … write n-1     run the operations again, write them if all succeeded, and remove the part
//
// All operations on one row are in the same part, so parts are independent. A shard has one staging area, so its leader
// stages one batch at a time. Parts that a leader leaves behind expire like idempotency records and count toward the
// same totals.
//
//     state key   value, little-endian
//     33          the verdict: version 8 | parts 1 | commands completed 2 | reply
//     33 | part   until 8 | version 8 | fingerprint 8 | count 2 | per operation: position in the batch 2, operation

/// The leader's view of a batch that is divided into parts. `CommandWriter` builds its commands.
package struct StagedBatch: Sendable {
  /// The undivided command. Its first `idempotencyHeaderBytes` bytes are the idempotency header, which is empty without
  /// an idempotency key.
  let command: [UInt8]
  let idempotencyHeaderBytes: Int
  /// The byte range of each operation in `command`.
  let operations: [Range<Int>]
  /// The positions of each part's operations, in ascending order.
  let parts: [[UInt16]]
  let fingerprint: UInt64
  /// The key of the first operation, which determines the shard and the idempotency record.
  let firstKey: [UInt8]
  let hasDeletes: Bool

  package var partCount: Int { parts.count }
  package var byteCount: Int { command.count }

  /// Divides a batch into parts.
  ///
  /// - Parameters:
  ///   - command: A batch built by `CommandWriter`, with or without an idempotency key.
  ///   - partOperations: The maximum number of operations in a part, unless they all affect one row.
  /// - Throws: `tooLarge` if the operations on one row do not fit in a part.
  init(_ command: [UInt8], hasDeletes: Bool, partOperations: Int) throws(Rejection) {
    (self.command, self.hasDeletes) = (command, hasDeletes)
    (idempotencyHeaderBytes, operations, parts, fingerprint, firstKey) = try command.withBytes {
      (command) throws(Rejection) in
      let start = IdempotentWriteView(command) == nil ? 0 : IdempotentWriteView.headerBytes
      let all = Self.operations(of: command, from: start + 4)
      return (
        start, all.map(\.bytes), try Self.parts(of: all, partOperations), stableHash(command.rest(start)),
        Array(all[0].key)
      )
    }
  }

  private static func parts(of all: [Operation], _ partOperations: Int) throws(Rejection) -> [[UInt16]] {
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
    precondition(parts.count <= UInt8.max, "the batch limits must keep the part count within one byte")
    for (position, row) in rows.ofOperation.enumerated() { parts[partOfRow[row]].append(UInt16(position)) }
    return parts
  }

  private typealias Operation = (key: UnsafeRawBufferPointer, bytes: Range<Int>)

  /// The operations on one row. Rows whose key hashes collide are grouped together, which is harmless.
  private struct Row {
    var count = 0
    var bytes = 0
  }

  private static func operations(of command: UnsafeRawBufferPointer, from offset: Int) -> [Operation] {
    var reader = ByteReader(command, offset: offset)
    var all: [Operation] = []
    while !reader.isAtEnd {
      let start = reader.offset
      guard let view = try? OperationView(from: &reader) else {
        preconditionFailure("a locally encoded batch must be valid")
      }
      all.append((view.stateKey, start..<reader.offset))
    }
    return all
  }

  /// Groups the operations by row, in order of each row's first operation.
  private static func rows(of all: [Operation]) throws(Rejection) -> (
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
        throw Rejection(
          .tooLarge,
          "A batch has at most \(TableLimits.partOperationsMax) operations on one row, "
            + "totalling \(TableLimits.partBytesMax) bytes: remove operations that later ones overwrite.",
          operation: position,
          limit: sizes[row].count > TableLimits.partOperationsMax
            ? TableLimits.partOperationsMax : TableLimits.partBytesMax)
      }
    }
    return (sizes, ofOperation)
  }
}

/// The state keys of a staged batch.
enum StagedKey {
  static let kind: UInt8 = 0x33
  static let verdict = [kind]
  /// The offsets of the fingerprint and the count in a part's value.
  static let fingerprintOffset = 16
  static let countOffset = 24

  static func part(_ number: UInt8) -> [UInt8] { [kind, number] }
  static func isPart(_ key: UnsafeRawBufferPointer) -> Bool { key.count == 2 && key[0] == kind }

  static func isEntry(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
    isPart(key) ? value.count >= countOffset : key.elementsEqual(verdict) && BatchVerdict(value) != nil
  }
}

/// The state shared by the commands in a staged batch's final entry. It is stored in the tree because a checkpoint may
/// begin between two of them.
struct BatchVerdict {
  /// The version of the conclude command.
  var version: Timestamp
  /// Either `.batch`, with `.malformed` for operations not yet checked, or the first failure.
  var reply: CommandResult
  var parts: UInt8
  /// The number of the entry's commands that have completed. A conclusion that rejects the batch is not counted, so
  /// nothing is written.
  var done: UInt16 = 0

  /// Whether the command with this position in the entry and this version is next, with no other command in between.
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

  /// Adds a part's outcomes, which end at its first failure.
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
  /// Decodes a verdict. Returns nil if the bytes are malformed.
  init?(_ value: UnsafeRawBufferPointer) {
    var reader = ByteReader(value)
    do throws(DecodeError) {
      let (version, parts, done) = (
        Timestamp(try reader.read()), try reader.read(UInt8.self), try reader.read(UInt16.self)
      )
      self.init(version: version, reply: try CommandResult(from: &reader), parts: parts, done: done)
    } catch { return nil }
    guard reader.isAtEnd else { return nil }
  }
}
