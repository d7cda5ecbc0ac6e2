import FSEncoding
import FSSchema
import FSTables

/// A write whose rows or values the server determines: an increment, an insert with a generated key, the deletion of a range, or a
/// batch that has one of them. Only sessions execute it (Docs/Decisions/0224).
package struct ComputedWrite: Equatable, Sendable {
  package enum Key: Equatable, Sendable {
    /// See `URLText`.
    case path([UInt8])
    case json([UInt8])
  }

  package enum Action: Equatable, Sendable {
    /// A put, patch, delete or check in a batch.
    case plain(OperationKind, Key)
    /// Adds the amounts in `row` to their columns. With `creates`, a missing row is created with the amounts as its values.
    case increment(Key, creates: Bool)
    /// Inserts `row`, and generates the key columns that it lacks.
    case insert
    /// Deletes the rows within the bounds of a scan, or the first `limit` of them.
    case deleteRange(ScanQuery, limit: UInt64?)
  }

  package struct Step: Equatable, Sendable {
    package var action: Action
    package var table: String
    /// A JSON object that has not been validated. Empty if the action takes no row.
    package var row: [UInt8]
    package var condition: Condition

    package init(_ action: Action, table: String, row: [UInt8] = [], condition: Condition = .none) {
      self.action = action
      self.table = table
      self.row = row
      self.condition = condition
    }
  }

  /// Never empty. There is exactly one unless this is a batch.
  package let steps: [Step]
  package let isBatch: Bool

  package init(_ step: Step) {
    steps = [step]
    isBatch = false
  }

  package init(batch steps: [Step]) {
    precondition(!steps.isEmpty, "a batch has at least one operation")
    self.steps = steps
    isBatch = true
  }

  /// The approximate memory that the request holds, in bytes.
  var byteCount: Int {
    steps.reduce(0) { sum, step in
      switch step.action {
      case .plain(_, let key), .increment(let key, _): sum + key.bytes.count + step.row.count + 64
      case .insert: sum + step.row.count + 64
      case .deleteRange(let bounds, _): sum + Operation.scan(bounds).byteCount
      }
    }
  }

  /// The name of the operation in traces.
  package var name: String {
    guard !isBatch else { return "batch" }
    return switch steps[0].action {
    case .plain: "batch"
    case .increment: "increment"
    case .insert: "insert"
    case .deleteRange: "delete range"
    }
  }
}

extension ComputedWrite.Action {
  /// Creates the deletion of a range. A missing or empty bound is more often a mistake than a wish to empty the table, so that
  /// requires `isAll`. Throws `invalid-argument`.
  package init(deleting bounds: ScanQuery, isAll: Bool, limit: UInt64?) throws(Problem) {
    let isBounded = [bounds.start, bounds.end, bounds.prefix].contains { $0?.isEmpty == false }
    guard isBounded != isAll else {
      throw Problem(
        .invalidArgument,
        isAll
          ? "Give either `all`, or the bounds of a range."
          : "Give a prefix, a start or an end that is not empty. To delete all rows of the table, set `all` to true.")
    }
    guard limit != 0 else { throw Self.invalidLimit }
    self = .deleteRange(bounds, limit: limit)
  }

  package static let invalidLimit = Problem(.invalidArgument, "`limit` must be a positive number of rows.")
}

extension ComputedWrite.Key {
  fileprivate var bytes: [UInt8] {
    switch self {
    case .path(let bytes), .json(let bytes): bytes
    }
  }
}

extension Operation {
  package var isComputedWrite: Bool {
    switch self {
    case .compute: true
    case .idempotent(_, let write): write.isComputedWrite
    default: false
    }
  }
}

// MARK: - The wire format (Docs/Internals/Formats.md, "Operation")

extension ComputedWrite {
  func encode(into writer: inout ByteWriter) {
    writer.write(isBatch)
    writer.writeList(steps) { writer, step in
      step.action.encode(into: &writer)
      writer.writeSized(step.table)
      writer.writeSized(step.row)
      step.condition.encode(into: &writer)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let isBatch = try reader.readFlag()
    self.isBatch = isBatch
    steps = try reader.readList(1...(isBatch ? TableLimits.batchOperationsMax : 1)) { (reader) throws(DecodeError) in
      Step(
        try Action(from: &reader), table: try reader.readText(limit: PeerLimits.textBytesMax),
        row: try reader.readOwned(limit: PeerLimits.bodyBytesMax), condition: try Condition(from: &reader))
    }
  }
}

extension ComputedWrite.Action {
  fileprivate func encode(into writer: inout ByteWriter) {
    switch self {
    case .plain(let kind, let key):
      writer.writeBytes([1, kind.rawValue])
      key.encode(into: &writer)
    case .increment(let key, let creates):
      writer.write(UInt8(2))
      key.encode(into: &writer)
      writer.write(creates)
    case .insert: writer.write(UInt8(3))
    case .deleteRange(let bounds, let limit):
      writer.write(UInt8(4))
      bounds.encode(into: &writer)
      writer.writeVarint(limit ?? 0)
    }
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1:
      guard let kind = OperationKind(rawValue: try reader.read()) else { throw .invalid("unknown kind of operation") }
      self = .plain(kind, try ComputedWrite.Key(from: &reader))
    case 2: self = .increment(try ComputedWrite.Key(from: &reader), creates: try reader.readFlag())
    case 3: self = .insert
    case 4:
      let bounds = try ScanQuery(from: &reader)
      let limit = try reader.readVarint()
      self = .deleteRange(bounds, limit: limit == 0 ? nil : limit)
    default: throw .invalid("unknown computed write")
    }
  }
}

extension ComputedWrite.Key {
  fileprivate func encode(into writer: inout ByteWriter) {
    if case .json = self { writer.write(true) } else { writer.write(false) }
    writer.writeSized(bytes)
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    let isJSON = try reader.readFlag()
    let bytes = try reader.readOwned(limit: PeerLimits.bodyBytesMax)
    self = isJSON ? .json(bytes) : .path(bytes)
  }
}
