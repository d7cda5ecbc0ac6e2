import FSEncoding
import Testing

@Suite struct GregorianCalendarTests {
  @Test func knownDatesHaveTheirDayNumbers() {
    #expect(GregorianCalendar.days(year: 1970, month: 1, day: 1) == 0)
    #expect(GregorianCalendar.days(year: 2000, month: 1, day: 1) == 10_957)
    #expect(GregorianCalendar.days(year: 0, month: 1, day: 1) == -719_528)
    // Julian day 0.
    #expect(GregorianCalendar.days(year: -4713, month: 11, day: 24) == -2_440_588)
  }

  @Test func datesAndDaysAreInverse() {
    for days in stride(from: Int64(-2_440_588), through: 2_932_896, by: 97) {
      let date = GregorianCalendar.date(days: days)
      #expect(GregorianCalendar.days(year: date.year, month: date.month, day: date.day) == days)
    }
  }

  @Test(arguments: [-400, -100, -4, -1, 0, 1900, 2000, 2023, 2024, 5_874_897])
  func aMonthEndsTheDayBeforeTheNextOneStarts(year: Int) {
    for month in 1...12 {
      let next = GregorianCalendar.days(year: year + month / 12, month: month % 12 + 1, day: 1)
      let last = GregorianCalendar.date(days: next - 1)
      #expect(
        [last.year, last.month, last.day] == [year, month, GregorianCalendar.daysInMonth(year: year, month: month)])
    }
  }
}
