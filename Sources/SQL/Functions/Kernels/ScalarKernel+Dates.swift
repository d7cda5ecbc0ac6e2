import FSSQLTypes
import FSVectors

// The kernels of dates and of timestamps without a time zone. They decline infinite values, except in casts.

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
    case ("extract", .text, .date): return extracting(unitsPerDay: 1)
    case ("extract", .text, .timestamp): return extracting(unitsPerDay: Microseconds.day)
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

  private enum CalendarField: String { case year, quarter, month, day }

  private static func extracting(unitsPerDay: Int64) -> ScalarKernel {
    ScalarKernel { operands, result, _ in
      guard operands[0].constantWord != nil,
        let field = CalendarField(rawValue: String(utf8: operands[0].bytes(at: 0)))
      else { return false }
      return operands[1].map(to: .decimal, into: result) { (time: Int64) -> Int64? in
        guard !time.isInfiniteTime else { return nil }
        let date = CivilDate(days: floor(time, dividedBy: unitsPerDay))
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
    case (.timestamp, .date):
      return ScalarKernel { operands, result, _ in
        operands[0].map(to: .integer, into: result) { $0.isInfiniteTime ? $0 : floor($0, dividedBy: day) }
      }
    default: return nil
    }
  }

  /// Like `floorDivided`, which is generic and is not specialized in this module.
  private static func floor(_ value: Int64, dividedBy divisor: Int64) -> Int64 {
    value / divisor - (value % divisor < 0 ? 1 : 0)
  }
}
