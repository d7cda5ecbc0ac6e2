// The kernels that hash, sort and aggregate typed columns agree with plain code on `Datum`s.

import FSSQLPlanner
import FSSQLTypes
import FSVectors
import Testing

/// Random values that all have a typed form.
private struct Sample {
  let column = ColumnVector()
  var values: [Datum] = []

  init(of type: SQLType, count: Int, _ random: inout RandomValues) throws {
    let hasLimits = random.pick([false, true])
    column.begin(try #require(VectorType(type)))
    while values.count < count {
      let value = random.value(of: type, hasLimits: hasLimits)
      if value.append(to: column) { values.append(value) }
    }
  }
}

@Suite struct GroupingKernelTests {
  private static let types: [SQLType] = [.bool, .int8, .numeric, .float8, .text, .bpchar]

  private func selection(_ positions: [Int]) -> Selection {
    let selection = Selection()
    for position in positions { selection.append(position) }
    return selection
  }

  private func positions(_ selection: Selection) -> [Int] { (0..<selection.count).map { selection[$0] } }

  @Test func keysAreNumberedInOrderAcrossBatches() throws {
    for seed in 0..<UInt64(60) {
      var random = RandomValues(seed: seed)
      let types = (0..<random.number(in: 0...2)).map { _ in random.pick(Self.types) }
      let table = KeyTable(seed: seed)
      let keys = KeyList()
      var model: [[Datum]: Int] = [:]
      for count in [1, 40, 150, 3] {
        let samples = try types.map { try Sample(of: $0, count: count, &random) }
        let rows = (0..<count).map { row in samples.map { $0.values[row] } }
        keys.assign(samples.map(\.column.view), count: count)
        table.find(keys)
        #expect(positions(table.numbers) == rows.map { model[$0] ?? -1 }, "seed \(seed)")
        var newRows: [Int] = []
        for row in rows.indices where model[rows[row]] == nil {
          let number = model.count
          model[rows[row]] = number
          newRows.append(row)
        }
        table.insert(keys)
        #expect(positions(table.numbers) == rows.map { model[$0] ?? -1 }, "seed \(seed)")
        #expect(positions(table.newRows) == newRows, "seed \(seed)")
      }
    }
  }

  @Test func aStringHasTheSameKeyInAColumnAndOutside() {
    let strings = (0...25).flatMap { length in [0, 0x61, 0xFF].map { [UInt8](repeating: $0, count: length) } }
      .dropFirst(2)
    let column = ColumnVector()
    column.begin(.bytes)
    let single = KeyList()
    for string in strings {
      string.withUnsafeBytes { column.append(bytes: $0) }
      string.withUnsafeBytes { single.append(bytes: $0) }
      single.finishKey()
    }
    let typed = KeyList()
    typed.assign([column.view], count: strings.count)
    let table = KeyTable(seed: 1)
    table.insert(typed)
    table.find(single)
    #expect(positions(table.numbers) == Array(0..<strings.count))
  }

  @Test func theRadixSortEqualsAStableSortByComparison() throws {
    for seed in 0..<UInt64(120) {
      var random = RandomValues(seed: seed)
      let count = random.pick([1, 2, 21, 300])
      let samples = try (0..<random.number(in: 1...3)).map { _ in
        try Sample(of: random.pick(Self.types), count: count, &random)
      }
      let orders = samples.map { _ in
        SortOrder(isDescending: random.pick([false, true]), nullsFirst: random.pick([false, true]))
      }
      func compare(_ a: Int, _ b: Int) -> Int {
        zip(samples, orders).reduce(0) { $0.or($1.1.compare($1.0.values[a], $1.0.values[b])) }
      }
      let expected = (0..<count).sorted { compare($0, $1).or($0 - $1) < 0 }
      let keys = zip(samples, orders).map {
        SortKey($0.column.view, isDescending: $1.isDescending, nullsFirst: $1.nullsFirst)
      }
      let sorter = ColumnSorter()
      let order = Selection()
      withExtendedLifetime(samples) { sorter.sort(by: keys, count: count, into: order, findsTies: true) { _ in } }
      #expect(positions(order) == expected, "seed \(seed)")
      let ties = positions(sorter.ties)
      let tiedRows = stride(from: 0, to: ties.count, by: 2).flatMap { ties[$0] + 1..<ties[$0 + 1] }
      #expect(tiedRows.sorted() == (1..<count).filter { compare(expected[$0 - 1], expected[$0]) == 0 }, "seed \(seed)")
    }
  }

  @Test func sumsAndExtremesKeepTheScalesOfTheirValues() throws {
    for seed in 0..<UInt64(40) {
      var random = RandomValues(seed: seed)
      let sums = GroupSums()
      let maxima = GroupExtremes(isMaximum: true)
      sums.extend(toGroups: 4)
      maxima.extend(toGroups: 4)
      var added = [[Numeric]](repeating: [], count: 4)
      var seen = added
      for count in [2, 30, 30] {
        let sample = try Sample(of: .numeric, count: count, &random)
        let groups = selection((0..<count).map { _ in random.number(in: 0...2) })
        let rejected = Selection()
        sums.add(sample.column.view, groups: groups, rejected: rejected)
        maxima.add(sample.column.view, groups: groups)
        for row in 0..<count where !sample.values[row].isNull {
          seen[groups[row]].append(sample.values[row].numeric)
          if !positions(rejected).contains(row) { added[groups[row]].append(sample.values[row].numeric) }
        }
      }
      for group in 0..<4 {
        let sum = added[group].isEmpty ? nil : added[group].reduce(Numeric.zero, +)
        let maximum = seen[group].reversed().max { $0.compare($1) < 0 }
        #expect(sums[group].map { Numeric($0.coefficient, scale: $0.scale).text } == sum?.text, "seed \(seed)")
        #expect(maxima[group].map { Numeric($0.word, scale: $0.scale).text } == maximum?.text, "seed \(seed)")
      }
    }
  }

  @Test func aValueThatWouldOverflowASumIsRejected() {
    let sums = GroupSums()
    sums.extend(toGroups: 1)
    let large = GroupSums.Sum(coefficient: 1 << 100, scale: 0)
    #expect(sums.add(large, to: 0))
    #expect(!sums.add(GroupSums.Sum(coefficient: 1, scale: 18), to: 0))
    #expect(sums[0] == large)
  }
}
