import FSEncoding

/// What a session asks of the leader of a counter's shard. The result is `SequenceValues`.
package enum SequenceOperation: Hashable, Sendable {
  /// Takes this many values, or all that are left. The count is between 1 and `countMax`.
  case take(SequenceRule, count: Int)
  /// Takes no value, and so only returns the counter.
  case read
  /// Like `read`, but first returns the leader's reserved values to the sequence, so that the stored counter is exact.
  case release
  /// Like `take`, for a batch whose last values may be returned. `id` is random. It first returns values as `giveBack` does.
  indirect case takeBatch(SequenceRule, count: Int, id: UInt64, returning: UnusedValues?)
  /// Makes the last values of a batch the next ones again, unless anything has happened to the counter since they were taken. Repeating it
  /// has no further effect.
  case giveBack(UnusedValues)

  package static let countMax = 1 << 20

  /// The values that the operation takes, if any.
  package var demand: (rule: SequenceRule, count: Int)? {
    switch self {
    case .take(let rule, let count), .takeBatch(let rule, let count, _, _): (rule, count)
    case .read, .release, .giveBack: nil
    }
  }
}

/// The last `count` values of a batch, at least one.
package struct UnusedValues: Hashable, Sendable {
  package let batch: UInt64
  package let count: Int

  package init(batch: UInt64, count: Int) {
    self.batch = batch
    self.count = count
  }
}

/// The `count` values that follow a counter.
package struct SequenceValues: Hashable, Sendable {
  /// Nil if the sequence has never been used.
  package var counter: SequenceCounter?
  package var count: Int

  package init(after counter: SequenceCounter?, count: Int) {
    self.counter = counter
    self.count = count
  }

  /// Removes the first value. Returns nil if there is none.
  package mutating func removeFirst(following rule: SequenceRule) -> Int64? {
    guard count > 0, let value = rule.value(after: counter) else { return nil }
    counter = SequenceCounter(value: value, isUsed: true)
    count -= 1
    return value
  }
}

// MARK: - Binary forms (Docs/Internals/Formats-tables.md, "Transactions")

extension SequenceOperation {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .take(let rule, let count):
      writer.write(1 as UInt8)
      rule.encode(into: &writer)
      writer.writeVarint(UInt64(count))
    case .read: writer.write(2 as UInt8)
    case .release: writer.write(3 as UInt8)
    case .takeBatch(let rule, let count, let id, let unused):
      writer.write(4 as UInt8)
      rule.encode(into: &writer)
      writer.writeVarint(UInt64(count))
      writer.write(id)
      writer.writeBool(unused != nil)
      unused?.encode(into: &writer)
    case .giveBack(let unused):
      writer.write(5 as UInt8)
      unused.encode(into: &writer)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1: self = .take(try SequenceRule(from: &reader), count: try reader.readCount(1...Self.countMax))
    case 2: self = .read
    case 3: self = .release
    case 4:
      let rule = try SequenceRule(from: &reader)
      let count = try reader.readCount(1...Self.countMax)
      let id: UInt64 = try reader.read()
      let unused = try reader.readBool() ? try UnusedValues(from: &reader) : nil
      self = .takeBatch(rule, count: count, id: id, returning: unused)
    case 5: self = .giveBack(try UnusedValues(from: &reader))
    default: throw .invalid("an unknown operation on a sequence")
    }
  }
}

extension SequenceRule {
  fileprivate func encode(into writer: inout ByteWriter) {
    for number in [first, increment, minimum, maximum] { writer.write(number) }
    writer.writeBool(cycles)
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    let first: Int64 = try reader.read()
    let increment: Int64 = try reader.read()
    let minimum: Int64 = try reader.read()
    let maximum: Int64 = try reader.read()
    let cycles = try reader.readBool()
    guard
      let rule = SequenceRule(first: first, increment: increment, minimum: minimum, maximum: maximum, cycles: cycles)
    else { throw .invalid("an invalid sequence") }
    self = rule
  }
}

extension UnusedValues {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.write(batch)
    writer.writeVarint(UInt64(count))
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(batch: try reader.read(), count: try reader.readCount(1...SequenceOperation.countMax))
  }
}

extension SequenceValues {
  func encode(into writer: inout ByteWriter) {
    writer.writeBool(counter != nil)
    if let counter {
      writer.write(counter.value)
      writer.writeBool(counter.isUsed)
    }
    writer.writeVarint(UInt64(count))
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let counter =
      try reader.readBool() ? SequenceCounter(value: try reader.read(), isUsed: try reader.readBool()) : nil
    self.init(after: counter, count: try reader.readCount(0...SequenceOperation.countMax))
  }
}
