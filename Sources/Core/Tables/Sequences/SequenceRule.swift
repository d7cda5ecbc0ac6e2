import FSSchema

/// The state of a sequence of SQL. It is stored in one row of its database's catalog.
package struct SequenceCounter: Hashable, Sendable {
  package var value: Int64
  /// If false, `value` is the next value and not the last one.
  package var isUsed: Bool

  package init(value: Int64, isUsed: Bool) {
    self.value = value
    self.isUsed = isUsed
  }

  /// The JSON text that precedes the value.
  private static func start(isUsed: Bool) -> String.UTF8View {
    isUsed ? #"{"isUsed":true,"value":"#.utf8 : #"{"isUsed":false,"value":"#.utf8
  }

  /// The row of a `KeyValueTable` that stores the counter.
  package var row: [UInt8] {
    var text = Array(Self.start(isUsed: isUsed))
    text += String(value).utf8
    text.append(UInt8(ascii: "}"))
    return KeyValueTable.row(text)
  }

  /// Decodes a valid row of a `KeyValueTable`. Returns nil if its value is not a counter.
  package init?(row: [UInt8]) {
    let text = KeyValueTable.value(in: row)
    let isUsed = text.starts(with: Self.start(isUsed: true))
    let start = Self.start(isUsed: isUsed)
    guard text.starts(with: start), text.last == UInt8(ascii: "}"),
      let value = Int64(String(decoding: text.dropFirst(start.count).dropLast(), as: UTF8.self))
    else { return nil }
    self.init(value: value, isUsed: isUsed)
  }
}

/// The part of a sequence's definition that determines its values.
///
/// A counter is nil until its row is first written. Invariant: `increment` is not 0, and `minimum` is below `maximum`.
package struct SequenceRule: Hashable, Sendable {
  package let first: Int64
  package let increment: Int64
  package let minimum: Int64
  package let maximum: Int64
  package let cycles: Bool

  /// Returns nil if the invariant would not hold.
  package init?(first: Int64, increment: Int64, minimum: Int64, maximum: Int64, cycles: Bool) {
    guard increment != 0, minimum < maximum else { return nil }
    self.first = first
    self.increment = increment
    self.minimum = minimum
    self.maximum = maximum
    self.cycles = cycles
  }

  private var startOfCycle: Int64 { increment > 0 ? minimum : maximum }

  /// Returns the next value, or nil if the sequence is exhausted.
  package func value(after counter: SequenceCounter?) -> Int64? {
    let (next, overflows) = (counter?.value ?? first).addingReportingOverflow(counter?.isUsed == true ? increment : 0)
    if !overflows, next >= minimum, next <= maximum { return next }
    return cycles ? startOfCycle : nil
  }

  /// Returns the number of values that follow `value` before the limit is reached. `value` must be within the limits.
  package func stepsToLimit(from value: Int64) -> UInt64 {
    UInt64(bitPattern: increment > 0 ? maximum &- value : value &- minimum) / increment.magnitude
  }

  /// Takes up to `count` values, which must be positive, in constant time.
  ///
  /// - Returns: The counter after them, and their number. Nil if the sequence is exhausted.
  package func advance(_ counter: SequenceCounter?, by count: Int) -> (counter: SequenceCounter, count: Int)? {
    guard var start = value(after: counter) else { return nil }
    var steps = UInt64(count - 1)
    var taken = count
    if steps > 0, case let available = stepsToLimit(from: start), steps > available {
      if cycles {
        start = startOfCycle
        steps -= available + 1
        let cycle = stepsToLimit(from: start)
        if steps > cycle { steps %= cycle + 1 }
      } else {
        steps = available
        taken = Int(available) + 1
      }
    }
    // The product may overflow, but the sum is within the limits.
    return (SequenceCounter(value: start &+ Int64(steps) &* increment, isUsed: true), taken)
  }
}
