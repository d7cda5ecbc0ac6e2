import FSSQLTypes
import Foundation
import Testing

@testable import TestSQL

/// What the scripts `dates.sql` and `templates.sql` cannot compare with PostgreSQL.
@Suite struct DateTimeTests {
  @Test func theStylesAreNotDescribedAsFixed() {
    let fixed = "select name from pg_settings where short_desc like '%only this value%'"
    #expect(MemoryNode().run("\(fixed) and name in ('array_nulls', 'DateStyle', 'IntervalStyle')") == ["array_nulls"])
  }

  /// A leading space keeps the text from being canonical, so the general parser reads it.
  @Test(arguments: ["date", "timestamp", "timestamptz"])
  func aCanonicalTextHasItsGeneralMeaning(type: String) {
    let node = MemoryNode()
    let times = ["", " 23:59:59", " 24:00:00", " 00:00:60", " 01:02:03.5", " 01:02:03.1234567"]
    for day in ["0001-01-01", "0000-01-01", "2024-02-29", "2023-02-29", "9999-12-31", "2024-13-01"] {
      for text in times.flatMap({ time in ["", "+01", "-03:30", "+16"].map { day + time + $0 } }) {
        let settings = "set datestyle = 'ISO, DMY'; set timezone = 'Asia/Tokyo'"
        let results = node.run([settings, "select '\(text)'::\(type)", "select ' \(text)'::\(type)"])
        #expect(results[1] == results[2], "\(text)")
      }
    }
  }

  @Test func theMachinesOwnZoneHasNoName() {
    #expect(MemoryNode().run("set timezone = 'localtime'") == ["ERROR 22023"])
  }

  @Test func aMissingDatabaseHasNoRegions() throws {
    #expect(try ZoneDatabase(directory: "/nonexistent").zone(named: "Asia/Tokyo") == nil)
  }

  @Test func aTruncatedZoneFileIsRejected() throws {
    let bytes = Array(try Data(contentsOf: URL(filePath: "/usr/share/zoneinfo/Asia/Tokyo")))
    #expect(ZoneRules(tzif: bytes)?.type(at: 0) == LocalTimeType(offset: 9 * 3_600, abbreviation: "JST"))
    let footerBytes = "\nJST-9\n".utf8.count
    for count in 0..<bytes.count - footerBytes { #expect(ZoneRules(tzif: Array(bytes[..<count])) == nil) }
  }
}
