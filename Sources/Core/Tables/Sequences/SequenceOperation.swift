import FSEncoding

/// What a session asks of the leader of a counter's shard. The result is `SequenceValues`.
package enum SequenceOperation: Hashable, Sendable {
  /// Takes this many values, or all that are left. The count is between 1 and `countMax`.
  case take(SequenceRule, count: Int)
  /// Takes no value, and so only returns the counter.
  case read
  /// Like `read`, but first returns the leader's reserved values to the sequence, so that the stored counter is exact.
  case release

  package static let countMax = 1 << 20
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
      for number in [rule.first, rule.increment, rule.minimum, rule.maximum] { writer.write(number) }
      writer.writeBool(rule.cycles)
      writer.writeVarint(UInt64(count))
    case .read: writer.write(2 as UInt8)
    case .release: writer.write(3 as UInt8)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1:
      let first: Int64 = try reader.read()
      let increment: Int64 = try reader.read()
      let minimum: Int64 = try reader.read()
      let maximum: Int64 = try reader.read()
      let cycles = try reader.readBool()
      guard
        let rule = SequenceRule(first: first, increment: increment, minimum: minimum, maximum: maximum, cycles: cycles)
      else { throw .invalid("an invalid sequence") }
      self = .take(rule, count: try reader.readCount(1...Self.countMax))
    case 2: self = .read
    case 3: self = .release
    default: throw .invalid("an unknown operation on a sequence")
    }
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
