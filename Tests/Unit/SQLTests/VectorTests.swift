import FSSQLStorage
import FSSQLTypes
import FSVectors
import Testing

@Suite struct VectorTests {
  /// Applies random operations to three vectors, and the same ones to three arrays.
  @Test(arguments: [SQLType.int8, .numeric, .float8, .bool, .text, .bpchar])
  func aVectorBehavesLikeAnArrayInEitherRepresentation(type: SQLType) throws {
    let vectorType = try #require(VectorType(type))
    var values = RandomValues(seed: UInt64(type.oid))
    let vectors = [Vector(), Vector(), Vector()]
    var models: [[Datum]] = [[], [], []]
    var typedSteps = 0
    for step in 0..<600 {
      let target = values.number(in: 0...2)
      let source = (target + values.number(in: 1...2)) % 3
      let selection = Selection()
      for _ in 0..<min(models[source].count, 30) { selection.append(values.number(in: 0...models[source].count - 1)) }
      let selected = (0..<selection.count).map { models[source][selection[$0]] }
      switch models[target].count > 200 ? 0 : values.number(in: 0...9) {
      case 0, 1:
        if values.number(in: 0...1) == 0 { vectors[target].beginTyped(vectorType) } else { vectors[target].reset() }
        models[target] = []
      case 2, 3:
        let hasLimits = values.number(in: 0...5) == 0
        for _ in 0..<values.pick([1, 10, 70]) {
          let value = values.value(of: type, hasLimits: hasLimits)
          let copies = values.number(in: 0...2)
          vectors[target].append(value, count: copies)
          models[target] += Array(repeating: value, count: copies)
        }
      case 4:
        vectors[target].append(selection.rows, of: vectors[source])
        models[target] += selected
      case 5:
        vectors[target].removeAll()
        vectors[target].gather(selection.rows, of: vectors[source])
        models[target] = selected
      case 6:
        vectors[target].takeAll(from: vectors[source])
        models[target] += exchange(&models[source], with: [])
      case 7:
        selection.removeAll()
        for row in models[target].indices where values.number(in: 0...2) > 0 { selection.append(row) }
        vectors[target].keep(selection.rows)
        models[target] = (0..<selection.count).map { models[target][selection[$0]] }
      case 8: vectors[target].makeTyped(vectorType)
      default:
        for (row, otherRow) in zip(models[target].indices, models[source].indices) {
          let order = vectors[target].compare(at: row, with: vectors[source], at: otherRow)
          try #require(order.signum() == models[target][row].compare(models[source][otherRow]).signum())
        }
      }
      if vectors[target].typed != nil, vectors[target].count > 0 { typedSteps += 1 }
      for (vector, model) in zip(vectors, models) {
        let isSame = vector.array.elementsEqual(model) { $0.isIdentical(to: $1) }
        try #require(isSame, "step \(step)")
      }
    }
    #expect(typedSteps > 50)
  }

  @Test func decimalsOfSeveralScalesShareAColumn() {
    let column = ColumnVector()
    column.begin(.decimal)
    let fits = [(15, 1), (125, 2), (7, 0), (Int64.max, 0), (1, 19)].map {
      column.append(coefficient: $0.0, scale: $0.1)
    }
    #expect(fits == [true, true, true, false, false])
    #expect((0..<3).map { column.view.word(at: $0) } == [150, 125, 700])
    #expect((0..<3).map { String(utf8: Datum(column.view, at: $0).numeric.text) } == ["1.5", "1.25", "7"])
  }

  @Test func theMemoryOfAVectorDoesNotDependOnItsRepresentation() {
    let vector = Vector()
    vector.append(contentsOf: (0..<40).map { .text("row \($0)") })
    let expected = vector.byteCount
    #expect(vector.makeTyped(.bytes))
    #expect(vector.byteCount == expected)
    vector.keep(Rows(count: 1))
    #expect(vector.byteCount == Datum.text("row 0").byteCount)
  }
}
