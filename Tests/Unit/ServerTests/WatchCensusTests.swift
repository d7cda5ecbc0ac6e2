import FSAPI
import FSPrimitives
import Foundation
import Testing

@testable import FSServer

@Suite struct WatchCensusTests {
  private struct Report: Decodable {
    struct Group: Decodable, Equatable {
      var table: String?
      var count: Int
      var blocked: Int
    }

    var watches: [Group]
    var omitted: Int
  }

  private func label(_ table: String, in scope: TableScope? = nil) -> WatchLabel {
    var options = FeedOptions()
    options.table = table
    return WatchLabel(.watch, options, in: scope)
  }

  private func report(_ lanes: WatchCensus...) throws -> Report {
    try JSONDecoder().decode(Report.self, from: Data(WatchCensus(merging: lanes).json))
  }

  @Test func theGroupsOfAllLanesAreMergedAndTheLargestComesFirst() throws {
    var first = WatchCensus()
    first.add(label("old"), from: "10.0.0.1", age: .seconds(9), isBlocked: false)
    first.add(label("busy"), from: "10.0.0.1", age: .seconds(1), isBlocked: true)
    var second = WatchCensus()
    second.add(label("busy"), from: "10.0.0.1", age: .seconds(2), isBlocked: false)
    second.add(label("busy"), from: "10.0.0.2", age: .seconds(3), isBlocked: false)
    let expected: [Report.Group] = [
      .init(table: "busy", count: 2, blocked: 1), .init(table: "old", count: 1, blocked: 0),
      .init(table: "busy", count: 1, blocked: 0),
    ]
    #expect(try report(first, second).watches == expected)
  }

  @Test func theSmallestGroupsAreOnlyCounted() throws {
    var census = WatchCensus()
    for number in 0..<WatchCensus.groupsMax + 5 {
      census.add(label("t\(number)"), from: "", age: .seconds(1), isBlocked: false)
    }
    census.add(label("t7"), from: "", age: .seconds(1), isBlocked: false)
    let found = try report(census)
    #expect(found.watches.count == WatchCensus.groupsMax)
    #expect(found.watches.first?.table == "t7")
    #expect(found.omitted == 5)
  }

  @Test func theNameOfAStoredTableIsNotShown() {
    #expect(label("sql.16384", in: .storage).table == nil)
  }
}
