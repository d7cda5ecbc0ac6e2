import FSSQLTypes
import FSVectors

// The kernels of dates and timestamps. Most decline infinite values.

extension ScalarKernel {
  static func forDates(_ name: String, _ parameters: [SQLType]) -> ScalarKernel? {
    guard parameters.count == 2 else { return nil }
    switch (name, parameters[0], parameters[1]) {
    case ("+", .date, .int4), ("+", .int4, .date): return shiftingDates(sign: 1)
    case ("-", .date, .int4): return shiftingDates(sign: -1)
    case ("-", .date, .date):
      return ScalarKernel { operands, result, _ in
        operands[0].combine(operands[1], to: .integer, into: result) { (a: Int64, b: Int64) -> Int64? in
          a.isInfiniteTime || b.isInfiniteTime ? nil : a - b
        }
      }
    case ("extract", .text, let type) where type.hasCalendarDate: return extracting(from: type)
    case ("date_trunc", .text, let type) where type.hasCalendarDate: return truncating(type)
    case ("to_char", let type, .text) where type.hasCalendarDate: return formatting(type)
    default: return nil
    }
  }

  private static func shiftingDates(sign: Int64) -> ScalarKernel {
    ScalarKernel { operands, result, _ in
      operands[0].combine(operands[1], to: .integer, into: result) { (a: Int64, b: Int64) -> Int64? in
        a.isInfiniteTime || b.isInfiniteTime ? nil : try? DateTimeValue.date(a + sign * b)
      }
    }
  }

  private static func truncating(_ type: SQLType) -> ScalarKernel {
    ScalarKernel { operands, result, context in
      guard let name = operands[0].constantBytes else { return false }
      let field = context.field(named: name)
      let zone = type == .timestamptz ? context.timeZone : .utc
      let dependsOnDay = field.unit ?? .hour >= .day
      // Neighboring rows often have the same local day.
      var last: (day: Int64, start: Int64)?
      return operands[1].map(to: .integer, into: result) { (time: Int64) -> Int64? in
        let day = zone.local(time).floorDivided(by: Microseconds.day).quotient
        if dependsOnDay, let last, last.day == day { return last.start }
        last = (try? DateTimeFields.truncate(time, of: type, to: field, in: zone)).map { (day, $0) }
        return last?.start
      }
    }
  }

  private static func formatting(_ type: SQLType) -> ScalarKernel {
    ScalarKernel { operands, result, context in
      guard let text = operands[1].constantBytes, !text.isEmpty, let template = try? context.dateTimeTemplate(text)
      else { return false }
      let times = operands[0]
      let zone = type == .timestamptz ? context.timeZone : nil
      context.charge(work: times.count * template.items.count)
      return times.mapToText(into: result) { row, out in
        guard !times.word(at: row).isInfiniteTime else { return false }
        return (try? DateTimeFormatter(timestamp: times.word(at: row), in: zone).append(template, to: &out)) != nil
      }
    }
  }

  private enum CalendarField: String { case year, quarter, month, day }

  private static func extracting(from type: SQLType) -> ScalarKernel {
    ScalarKernel { operands, result, context in
      guard let name = operands[0].constantBytes else { return false }
      let times = operands[1]
      let zone = type == .timestamptz ? context.timeZone : .utc
      let wanted = context.field(named: name)
      guard let field = CalendarField(rawValue: wanted.name) else {
        return times.mapToDecimal(into: result) {
          try? DateTimeFields.extract(wanted, from: .int(times.word(at: $0)), of: type, in: zone)
        }
      }
      let isDate = type == .date
      return times.map(to: .decimal, into: result) { (time: Int64) -> Int64? in
        guard !time.isInfiniteTime else { return nil }
        let date = CivilDate(days: isDate ? time : zone.local(time).floorDivided(by: Microseconds.day).quotient)
        switch field {
        // There is no year 0.
        case .year: return Int64(date.year > 0 ? date.year : date.year - 1)
        case .quarter: return Int64((date.month + 2) / 3)
        case .month: return Int64(date.month)
        case .day: return Int64(date.day)
        }
      }
    }
  }

  static func forDateCast(from source: SQLType, to target: SQLType) -> ScalarKernel? {
    let day = Microseconds.day
    switch (source, target) {
    case (.date, .timestamp):
      return ScalarKernel { operands, result, _ in
        operands[0].map(to: .integer, into: result) { (days: Int64) -> Int64? in
          // A date within 5 000 years of 2000 needs no check.
          days.magnitude < 5_000 * 365 ? days &* day : try? DateTimeValue.timestamp(days: days)
        }
      }
    case (.timestamp, .date), (.timestamptz, .date):
      return ScalarKernel { operands, result, context in
        let zone = source == .timestamptz ? context.timeZone : nil
        return operands[0].map(to: .integer, into: result) { (time: Int64) -> Int64? in
          time.isInfiniteTime ? time : (zone?.local(time) ?? time).floorDivided(by: Microseconds.day).quotient
        }
      }
    default: return nil
    }
  }
}
