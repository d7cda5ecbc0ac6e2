/// A zone in the notation of POSIX, such as `CET-1CEST,M3.5.0,M10.5.0/3` (PostgreSQL's manual, appendix B.5).
///
/// The text has a name and an offset, and optionally a second name, offset and two rules for daylight saving time. Positive
/// offsets in it lie *west* of Greenwich.
struct PosixZone: Sendable {
  /// The local time at which the clocks change each year.
  private struct Change {
    enum Day {
      /// `Jn`: from 1 to 365, where 29 February is never counted.
      case ignoringLeapDay(Int)
      /// `n`: from 0 to 365.
      case ofYear(Int)
      /// `Mm.w.d`: the week 5 is the last one, and the weekday 0 is Sunday.
      case ofMonth(Int, week: Int, weekday: Int)
    }

    let day: Day
    var secondsAfterMidnight = 7_200

    /// Returns local seconds since 2000.
    func localTime(in year: Int) -> Int64 {
      let days: Int64
      switch day {
      case .ignoringLeapDay(let number):
        days = CivilDate(year: year, month: number < 60 ? 1 : 3, day: number < 60 ? number : number - 59).days
      case .ofYear(let number):
        days = CivilDate(year: year, month: 1, day: number + 1).days
      case .ofMonth(let month, let week, let weekday):
        var date = CivilDate(year: year, month: month, day: 1)
        date.day += (weekday - date.weekday + 7) % 7 + 7 * (week - 1)
        if date.day > date.daysInMonth { date.day -= 7 }
        days = date.days
      }
      return days * 86_400 + Int64(secondsAfterMidnight)
    }
  }

  /// Without rules, the dates are those of the United States.
  private struct DaylightSaving {
    let type: LocalTimeType
    var start = Change(day: .ofMonth(3, week: 2, weekday: 0))
    var end = Change(day: .ofMonth(11, week: 1, weekday: 0))
  }

  let standard: LocalTimeType
  private var daylightSaving: DaylightSaving?

  var observesDaylightSaving: Bool { daylightSaving != nil }

  init?(_ text: [UInt8]) {
    var scanner = TextScanner(text)
    guard let name = Self.takeName(&scanner), let west = Self.takeDuration(&scanner) else { return nil }
    standard = LocalTimeType(offset: -west, abbreviation: name)
    guard !scanner.isAtEnd else { return }

    guard let summerName = Self.takeName(&scanner), !summerName.isEmpty else { return nil }
    let hasOffset = !scanner.isAtEnd && !scanner.next.is(",")
    guard let summerWest = hasOffset ? Self.takeDuration(&scanner) : west - 3_600 else { return nil }
    var summer = DaylightSaving(
      type: LocalTimeType(offset: -summerWest, isDaylightSaving: true, abbreviation: summerName))
    if !scanner.isAtEnd {
      guard let start = Self.takeChange(&scanner), let end = Self.takeChange(&scanner), scanner.isAtEnd else {
        return nil
      }
      summer.start = start
      summer.end = end
    }
    daylightSaving = summer
  }

  /// `time` counts seconds since 2000-01-01 00:00 UTC.
  func type(at time: Int64) -> LocalTimeType {
    guard let daylightSaving else { return standard }
    // The latest change decides. The offset and the time of day can move a change into an adjacent year.
    let year = CivilDate(days: time.floorDivided(by: 86_400).quotient).year
    for year in (year - 2...year + 1).reversed() {
      let start = daylightSaving.start.localTime(in: year) - Int64(standard.offset)
      let end = daylightSaving.end.localTime(in: year) - Int64(daylightSaving.type.offset)
      if start <= time, end > time || end < start { return daylightSaving.type }
      if end <= time { return standard }
    }
    return standard
  }

  private static func takeName(_ scanner: inout TextScanner) -> String? {
    guard scanner.take("<") else { return String(utf8: scanner.take { !$0.isDigit && !",+-".utf8.contains($0) }) }
    let name = String(utf8: scanner.take { !$0.is(">") })
    return scanner.take(">") ? name : nil
  }

  /// Takes `[+-]hh[:mm[:ss]]`, which is shorter than a week, and returns seconds.
  private static func takeDuration(_ scanner: inout TextScanner) -> Int? {
    let sign = scanner.takeSign() ? -1 : 1
    guard let hours = takeNumber(&scanner, in: 0...167),
      let minutes = scanner.take(":") ? takeNumber(&scanner, in: 0...59) : 0,
      let seconds = scanner.take(":") ? takeNumber(&scanner, in: 0...60) : 0
    else { return nil }
    return sign * ((hours * 60 + minutes) * 60 + seconds)
  }

  private static func takeChange(_ scanner: inout TextScanner) -> Change? {
    guard scanner.take(","), let day = takeDay(&scanner) else { return nil }
    guard scanner.take("/") else { return Change(day: day) }
    return takeDuration(&scanner).map { Change(day: day, secondsAfterMidnight: $0) }
  }

  private static func takeDay(_ scanner: inout TextScanner) -> Change.Day? {
    if scanner.take("J") { return takeNumber(&scanner, in: 1...365).map(Change.Day.ignoringLeapDay) }
    guard scanner.take("M") else { return takeNumber(&scanner, in: 0...365).map(Change.Day.ofYear) }
    guard let month = takeNumber(&scanner, in: 1...12), scanner.take("."),
      let week = takeNumber(&scanner, in: 1...5), scanner.take("."),
      let weekday = takeNumber(&scanner, in: 0...6)
    else { return nil }
    return .ofMonth(month, week: week, weekday: weekday)
  }

  private static func takeNumber(_ scanner: inout TextScanner, in range: ClosedRange<Int>) -> Int? {
    scanner.takeNumber().flatMap { range.contains($0) ? $0 : nil }
  }
}
