import FSSQLTypes

/// The values of one row of a system table, by column name.
///
/// It is a list of assignments, of which the last one for each column counts. A row is built once and read once, so the hash table
/// of a dictionary would cost more than computing the values does.
package struct SystemRow: ExpressibleByDictionaryLiteral, Equatable, Sendable {
  private var assignments: [(String, Datum)]

  package init(dictionaryLiteral elements: (String, Datum)...) { assignments = elements }

  init(_ values: [String: Datum]) { assignments = values.map { ($0.key, $0.value) } }

  /// Reading takes linear time. Each assignment makes the row longer, so a loop should assign to copies of a common row.
  subscript(column: String) -> Datum? {
    get { assignments.last { $0.0 == column }?.1 }
    set {
      if let newValue { assignments.append((column, newValue)) } else { assignments.removeAll { $0.0 == column } }
    }
  }

  package static func == (left: SystemRow, right: SystemRow) -> Bool {
    (left.assignments + right.assignments).allSatisfy { left[$0.0] == right[$0.0] }
  }

  /// Adds the values of `other`, which replace those of the same columns.
  mutating func assign(_ other: SystemRow) { assignments += other.assignments }

  /// Returns one vector for each element of `missingValues`, with that element wherever a row has no value. `vectorIndex` returns
  /// the vector of a column, or nil to leave the column out.
  ///
  /// Consecutive rows mostly assign the same columns in the same order. A name is therefore looked up only if it differs from the one
  /// that the previous row had in its place.
  static func transpose(_ rows: [SystemRow], missingValues: [Datum], vectorIndex: (String) -> Int?) -> [[Datum]] {
    var vectors = missingValues.map { [Datum](repeating: $0, count: rows.count) }
    var previous: [(column: String, index: Int?)] = []
    for number in rows.indices {
      let assignments = rows[number].assignments
      for place in assignments.indices {
        let column = assignments[place].0
        if place == previous.count {
          previous.append((column, vectorIndex(column)))
        } else if previous[place].column != column {
          previous[place] = (column, vectorIndex(column))
        }
        guard let index = previous[place].index else { continue }
        vectors[index][number] = assignments[place].1
      }
    }
    return vectors
  }
}
