import FSSQLTypes

// Operators and functions on dates, times and intervals.

extension Call {
  /// The session's time zone if the first argument has a time zone, and otherwise UTC.
  var zone: SQLTimeZone { types[0] == .timestamptz ? context.timeZone : .utc }
  /// The zone that an optional argument names, or else `zone`.
  fileprivate func zone(at position: Int) throws -> SQLTimeZone {
    try optional(position).map { try context.zone(named: $0.bytes).region } ?? zone
  }
  /// The field that the first argument names.
  fileprivate var field: DateTimeField { context.field(named: self[0].bytes) }
}

extension FunctionTable {
  mutating func addDateTimeFunctions() {
    addDateArithmetic()
    addIntervalArithmetic()
    for type in [SQLType.timestamp, .timestamptz] { addTimestampFunctions(type, type == .timestamptz ? .stable : []) }
    for type in [SQLType.date, .time, .timetz, .timestamp, .timestamptz, .interval] { addExtraction(type) }
    for type in [SQLType.time, .timestamp, .timestamptz] { addOverlaps(type) }
    add("overlaps", [.timetz, .timetz, .timetz, .timetz], .bool, .acceptsNull) { call in
      // Only the order of the bounds matters.
      let ranks: [Int64?] = call.values.map { (bound: Datum) in
        bound.isNull ? nil : Int64(call.values.count { $0 < bound })
      }
      guard let a = Period(ranks[0], ranks[1]), let b = Period(ranks[2], ranks[3]) else { return .null }
      return a.overlaps(b).map(Datum.bool) ?? .null
    }
    addConstructors()
    addTimeZoneConversion()
    addNew { $0.addZonedArithmetic() }
    add("now transaction_timestamp", [], .timestamptz, .stable) { .int($0.context.transactionTime) }
    add("statement_timestamp", [], .timestamptz, .stable) { .int($0.context.statementTime) }
    add("clock_timestamp", [], .timestamptz, .volatile) { .int($0.context.clockTime) }
  }

  /// Adds an operator and its form with the operands exchanged.
  private mutating func addCommutative(
    _ name: String, _ left: SQLType, _ right: SQLType, _ result: SQLType, _ traits: Function.Traits = [],
    _ body: @escaping @Sendable (Datum, Datum, any FunctionContext) throws -> Datum
  ) {
    add(name, [left, right], result, traits) { try body($0[0], $0[1], $0.context) }
    add(name, [right, left], result, traits) { try body($0[1], $0[0], $0.context) }
  }

  private mutating func addDateArithmetic() {
    @Sendable func shift(_ date: Datum, days: Int64) throws -> Datum {
      date.int.isInfiniteTime ? date : .int(try DateTimeValue.date(date.int + days))
    }
    @Sendable func shift(_ date: Datum, by interval: Interval) throws -> Datum {
      .int(try DateTimeValue.add(interval, to: DateTimeValue.timestamp(days: date.int), in: .utc))
    }
    @Sendable func wrap(_ time: Datum, _ microseconds: Int64) -> Datum {
      .int((time.int + microseconds).floorDivided(by: Microseconds.day).remainder)
    }
    addCommutative("+", .date, .int4, .date) { date, days, _ in try shift(date, days: days.int) }
    add("-", [.date, .int4], .date) { try shift($0[0], days: -$0[1].int) }
    add("-", [.date, .date], .int4) { call in
      guard !call[0].int.isInfiniteTime, !call[1].int.isInfiniteTime else {
        throw SQLError(.datetimeFieldOverflow, "cannot subtract infinite dates")
      }
      return .int(call[0].int - call[1].int)
    }
    addCommutative("+", .date, .interval, .timestamp) { date, interval, _ in try shift(date, by: interval.interval) }
    add("-", [.date, .interval], .timestamp) { try shift($0[0], by: $0[1].interval.negated()) }
    addCommutative("+", .date, .time, .timestamp) { date, time, _ in
      .int(try DateTimeValue.timestamp(days: date.int, time: time.int))
    }
    addCommutative("+", .time, .interval, .time) { time, interval, _ in
      wrap(time, try interval.interval.timeOfDay())
    }
    add("-", [.time, .interval], .time) { wrap($0[0], try -$0[1].interval.timeOfDay()) }
    add("-", [.time, .time], .interval) { .interval(Interval(microseconds: $0[0].int - $0[1].int)) }
    add("isfinite", [.date], .bool) { .bool(!$0[0].int.isInfiniteTime) }
  }

  private mutating func addIntervalArithmetic() {
    add("+", [.interval, .interval], .interval) { .interval(try $0[0].interval.adding($0[1].interval)) }
    add("-", [.interval, .interval], .interval) { .interval(try $0[0].interval.adding($0[1].interval, sign: -1)) }
    add("-", [.interval], .interval) { .interval(try $0[0].interval.negated()) }
    addCommutative("*", .interval, .float8, .interval) { interval, factor, _ in
      .interval(try interval.interval.scaled { $0 * factor.float })
    }
    add("/", [.interval, .float8], .interval) { call in
      guard call[1].float != 0 else { throw SQLError.divisionByZero }
      return .interval(try call[0].interval.scaled { $0 / call[1].float })
    }
    for (name, hours, days) in [
      ("justify_hours", true, false), ("justify_days", false, true), ("justify_interval", true, true),
    ] {
      add(name, [.interval], .interval) { .interval(try $0[0].interval.justified(hours: hours, days: days)) }
    }
    add("isfinite", [.interval], .bool) { .bool($0[0].interval.isFinite) }
    add("date_trunc", [.text, .interval], .interval) {
      .interval(try DateTimeFields.truncate($0[1].interval, to: $0.field))
    }
  }

  private mutating func addTimestampFunctions(_ type: SQLType, _ traits: Function.Traits) {
    @Sendable func zone(_ context: any FunctionContext) -> SQLTimeZone {
      type == .timestamptz ? context.timeZone : .utc
    }
    /// Returns the difference between two times, unless both are finite.
    @Sendable func infiniteDifference(_ a: Int64, _ b: Int64) throws -> Datum? {
      func sign(_ time: Int64) -> Int { time.isInfiniteTime ? Int(time.signum()) : 0 }
      return try Interval.infiniteSum(sign(a), -sign(b)).map(Datum.interval)
    }
    addCommutative("+", type, .interval, type, traits) {
      .int(try DateTimeValue.add($1.interval, to: $0.int, in: zone($2)))
    }
    add("-", [type, .interval], type, traits) {
      .int(try DateTimeValue.add($0[1].interval.negated(), to: $0[0].int, in: $0.zone))
    }
    add("-", [type, type], .interval) { call in
      if let infinity = try infiniteDifference(call[0].int, call[1].int) { return infinity }
      let difference = try Interval(months: 0, days: 0, microseconds: Int128(call[0].int) - Int128(call[1].int))
      return .interval(try difference.justified(hours: true, days: false))
    }
    @Sendable func age(_ call: Call) throws -> Datum {
      let later = call.values.count == 2 ? call[0].int : 0
      if let infinity = try infiniteDifference(later, call[call.values.count - 1].int) { return infinity }
      var times = call.values.map { call.zone.local($0.int) }
      if times.count == 1 {
        let today = DateTimeValue.split(call.context.timeZone.local(call.context.transactionTime)).date
        times.insert(today.days * Microseconds.day, at: 0)
      }
      return .interval(try DateTimeFields.age(times[0], since: times[1]))
    }
    add("age", [type, type], .interval, traits, age)
    add("age", [type], .interval, .stable, age)
    add("isfinite", [type], .bool) { .bool(!$0[0].int.isInfiniteTime) }
    add(
      "date_trunc", [.text, type] + (type == .timestamptz ? [.text] : []), type, traits,
      optional: type == .timestamptz ? 1 : 0
    ) { call in
      let zone = try call.optional(2).map { try call.context.zone(named: $0.bytes).region } ?? zone(call.context)
      return .int(try DateTimeFields.truncate(call[1].int, of: type, to: call.field, in: zone))
    }
    add("date_bin", [.interval, type, type], type) { call in
      guard !call[1].int.isInfiniteTime else { return call[1] }
      guard !call[2].int.isInfiniteTime else { throw SQLError.outOfRange(.timestamp) }
      guard call[0].interval.isFinite else { throw SQLError(.datetimeFieldOverflow, "the stride must be finite") }
      guard call[0].interval.months == 0 else { throw SQLError.unsupported("a stride with months or years") }
      guard let stride = Int64(exactly: call[0].interval.span) else { throw SQLError.outOfRange(.interval) }
      guard stride > 0 else { throw SQLError(.datetimeFieldOverflow, "stride must be greater than zero") }
      guard let distance = Int64(exactly: Int128(call[1].int) - Int128(call[2].int)) else {
        throw SQLError.outOfRange(.interval)
      }
      let offset = Int128(distance.floorDivided(by: stride).remainder)
      return .int(try DateTimeValue.timestamp(Int128(call[1].int) - offset))
    }
    let series = Function.Body.rows(fields: []) { call in
      guard call[2].interval.isFinite else { throw SQLError.invalidParameter("step size cannot be infinite") }
      let zone = try call.zone(at: 3)
      return try Self.series(call[0], through: call[1], direction: Int(call[2].interval.span.signum())) {
        .int(try DateTimeValue.add(call[2].interval, to: $0.int, in: zone))
      }
    }
    add("generate_series", [type, type, .interval], type, traits, body: series)
    if type == .timestamptz {
      addNew { $0.add("generate_series", [type, type, .interval, .text], type, body: series) }
    }
  }

  /// `date_add`, `date_subtract` and AT LOCAL.
  private mutating func addZonedArithmetic() {
    for (name, subtracts) in [("date_add", false), ("date_subtract", true)] {
      let shift: Function.Scalar = { call in
        let interval = try subtracts ? call[1].interval.negated() : call[1].interval
        return .int(try DateTimeValue.add(interval, to: call[0].int, in: call.zone(at: 2)))
      }
      add(name, [.timestamptz, .interval], .timestamptz, .stable, shift)
      add(name, [.timestamptz, .interval, .text], .timestamptz, [], shift)
    }
    for (source, target) in [(SQLType.timestamp, SQLType.timestamptz), (.timestamptz, .timestamp)] {
      add("timezone", [source], target, .stable) { try Cast.convert($0[0], from: source, to: target, $0.context) }
    }
    add("timezone", [.timetz], .timetz, .stable) { call in
      ZonedTime(call[0]).moved(toOffset: call.context.timeZone.offset(at: call.context.transactionTime)).datum
    }
  }

  private mutating func addExtraction(_ type: SQLType) {
    @Sendable func field(_ call: Call) throws -> Numeric? {
      try DateTimeFields.extract(call.field, from: call[1], of: type, in: call.context.timeZone)
    }
    let traits: Function.Traits = type == .timestamptz ? .stable : []
    add("extract", [.text, type], .numeric, traits) { try field($0).map(Datum.numeric) ?? .null }
    add("date_part", [.text, type], .float8, traits) { call in
      guard type == .date else { return try field(call).map { .float($0.double) } ?? .null }
      let midnight = Datum.int(try DateTimeValue.timestamp(days: call[1].int))
      return try DateTimeFields.extract(call.field, from: midnight, of: .timestamp, in: .utc).map {
        .float($0.double)
      } ?? .null
    }
  }

  /// `(start, end) OVERLAPS (start, end)`, where each end can also be given as a length.
  private mutating func addOverlaps(_ type: SQLType) {
    @Sendable func period(_ call: Call, at position: Int) throws -> Period? {
      let start = call[position].isNull ? nil : call[position].int
      let end = call[position + 1]
      guard call.types[position + 1] == .interval else { return Period(start, end.isNull ? nil : end.int) }
      guard let start, !end.isNull else { return Period(start, nil) }
      guard type == .time else { return Period(start, try DateTimeValue.add(end.interval, to: start, in: call.zone)) }
      let length = try end.interval.timeOfDay()
      return Period(start, (start + length).floorDivided(by: Microseconds.day).remainder)
    }
    for first in [type, .interval] {
      for second in [type, .interval] {
        let usesZone = type == .timestamptz && (first == .interval || second == .interval)
        add("overlaps", [type, first, type, second], .bool, usesZone ? [.acceptsNull, .stable] : .acceptsNull) { call in
          guard let a = try period(call, at: 0), let b = try period(call, at: 2) else { return .null }
          return a.overlaps(b).map(Datum.bool) ?? .null
        }
      }
    }
  }

  private mutating func addConstructors() {
    @Sendable func date(_ values: ArraySlice<Datum>) throws -> Int64 {
      let fields = values.map(\.index)
      let date = CivilDate(year: fields[0] < 0 ? fields[0] + 1 : fields[0], month: fields[1], day: fields[2])
      guard fields[0] != 0, date.isValid else {
        throw SQLError(.datetimeFieldOverflow, "date field value out of range")
      }
      return try DateTimeValue.date(date.days)
    }
    @Sendable func time(_ hour: Datum, _ minute: Datum, _ second: Datum) throws -> Int64 {
      let overflow = SQLError(.datetimeFieldOverflow, "time field value out of range")
      guard (0...24).contains(hour.int), (0..<60).contains(minute.int), (0...60).contains(second.float) else {
        throw overflow
      }
      let time =
        (hour.int * 60 + minute.int) * Microseconds.minute + Int64((second.float * 1e6).rounded(.toNearestOrEven))
      guard time <= Microseconds.day else { throw overflow }
      return time
    }
    @Sendable func timestamp(_ call: Call) throws -> Int64 {
      try DateTimeValue.timestamp(days: date(call.values[..<3]), time: time(call[3], call[4], call[5]))
    }
    let fields: [SQLType] = [.int4, .int4, .int4, .int4, .int4, .float8]
    add("make_date", [.int4, .int4, .int4], .date) { .int(try date($0.values[...])) }
    add("make_time", [.int4, .int4, .float8], .time) { .int(try time($0[0], $0[1], $0[2])) }
    add("make_timestamp", fields, .timestamp) { .int(try timestamp($0)) }
    add("make_timestamptz", fields + [.text], .timestamptz, .stable, optional: 1) { call in
      let zone = try call.optional(6).map { try SQLTimeZone.offsetOrNamed($0.string) } ?? call.context.timeZone
      return .int(try zone.absolute(timestamp(call)))
    }
    add("timestamp", [.date, .time], .timestamp) { .int(try DateTimeValue.timestamp(days: $0[0].int, time: $0[1].int)) }
    add("timestamptz", [.date, .time], .timestamptz, .stable) { call in
      call[0].int.isInfiniteTime
        ? call[0] : .int(try call.context.timeZone.absolute(days: call[0].int, time: call[1].int))
    }
    add("make_interval", [.int4] + fields, .interval, optional: 7) { call in
      let parts = (0..<6).map { Int128(call.optional($0)?.int ?? 0) }
      let seconds = call.optional(6)?.float ?? 0
      guard abs(seconds) < 1e13 else { throw SQLError.outOfRange(.interval) }
      let time =
        (parts[4] * 60 + parts[5]) * Int128(Microseconds.minute) + Int128((seconds * 1e6).rounded(.toNearestOrEven))
      return .interval(
        try Interval(months: parts[0] * 12 + parts[1], days: parts[2] * 7 + parts[3], microseconds: time))
    }
    add("to_timestamp", [.float8], .timestamptz) { call in
      let seconds = call[0].float
      guard !seconds.isInfinite else { return .int(seconds < 0 ? .min : .max) }
      guard abs(seconds) < 1e14 else { throw SQLError.outOfRange(.timestamp) }
      return .int(try DateTimeValue.timestamp(Int128(((seconds - 946_684_800) * 1e6).rounded(.toNearestOrEven))))
    }
  }

  private mutating func addTimeZoneConversion() {
    @Sendable func zone(_ call: Call) throws -> SQLTimeZone {
      guard call.types[0] == .interval else { return try call.context.zone(named: call[0].bytes) }
      let offset = call[0].interval
      guard offset.months == 0, offset.days == 0, offset.microseconds.magnitude < Microseconds.day else {
        throw SQLError.invalidParameter("an interval time zone must be shorter than a day")
      }
      return SQLTimeZone(offset: Int(offset.microseconds / Microseconds.second))
    }
    for type in [SQLType.text, .interval] {
      add("timezone", [type, .timetz], .timetz, type == .text ? .stable : []) { call in
        ZonedTime(call[1]).moved(toOffset: try zone(call).offset(at: call.context.transactionTime)).datum
      }
      add("timezone", [type, .timestamp], .timestamptz) { .int(try zone($0).absolute($0[1].int)) }
      add("timezone", [type, .timestamptz], .timestamp) {
        $0[1].int.isInfiniteTime ? $0[1] : .int(try DateTimeValue.timestamp(Int128(zone($0).local($0[1].int))))
      }
    }
  }
}

/// An operand of OVERLAPS. It includes its start, and excludes its end unless that is the same instant.
private struct Period {
  let start: Int64
  /// Nil if it is unknown.
  let end: Int64?

  /// The bounds can be in either order. Returns nil if both are unknown.
  init?(_ a: Int64?, _ b: Int64?) {
    let known = [a, b].compactMap(\.self).sorted()
    guard let first = known.first else { return nil }
    start = first
    end = known.dropFirst().first
  }

  /// Returns nil if the answer depends on an unknown bound.
  func overlaps(_ other: Period) -> Bool? {
    guard start <= other.start else { return other.overlaps(self) }
    guard let end else { return nil }
    if start < other.start, other.start < end { return true }
    return other.end == nil ? nil : start == other.start
  }
}
