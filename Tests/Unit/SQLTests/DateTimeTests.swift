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
