import FSSchema
import Testing

@testable import FSTables

/// The arithmetic of sequences, and the stored form of their counters.
@Suite struct SequenceRuleTests {
  @Test func advancingByManyValuesEqualsTakingThemOneByOne() throws {
    let limits: [(Int64, Int64)] = [(1, 2), (-3, 7), (.max - 9, .max), (.min, .min + 9), (.min, .max)]
    for (minimum, maximum) in limits {
      for increment in [1, -1, 3, -4, .max, .min] as [Int64] {
        for cycles in [false, true] {
          let rule = try #require(
            SequenceRule(first: maximum - 1, increment: increment, minimum: minimum, maximum: maximum, cycles: cycles))
          var values = SequenceValues(after: nil, count: 25)
          var taken = 0
          for count in 1...25 {
            if values.removeFirst(following: rule) != nil { taken += 1 }
            let advanced = try #require(rule.advance(nil, by: count))
            #expect(advanced.counter == values.counter && advanced.count == taken, "\(rule), \(count) values")
          }
        }
      }
    }
  }

  @Test func aSequenceEndsOrStartsAgainAtItsLimit() throws {
    let last = SequenceCounter(value: .max, isUsed: true)
    let ending = try #require(SequenceRule(first: 1, increment: 1, minimum: 5, maximum: .max, cycles: false))
    let cycling = try #require(SequenceRule(first: 1, increment: 1, minimum: 5, maximum: .max, cycles: true))
    #expect(ending.value(after: last) == nil)
    #expect(ending.value(after: SequenceCounter(value: .max, isUsed: false)) == .max)
    #expect(cycling.value(after: last) == 5)
  }

  @Test func countersHaveTheirGoldenText() {
    let cases = [
      (SequenceCounter(value: 7, isUsed: true), #"{"isUsed":true,"value":7}"#),
      (SequenceCounter(value: .min, isUsed: false), #"{"isUsed":false,"value":-9223372036854775808}"#),
    ]
    for (counter, text) in cases {
      #expect(counter.row == KeyValueTable.row(Array(text.utf8)))
      #expect(SequenceCounter(row: counter.row) == counter)
      for end in 0..<text.utf8.count {
        #expect(SequenceCounter(row: KeyValueTable.row(Array(text.utf8.prefix(end)))) == nil)
      }
    }
  }
}
