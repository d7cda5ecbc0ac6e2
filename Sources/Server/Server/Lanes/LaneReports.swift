import FSEncoding

/// Combines the JSON reports of a node's lanes into one.
enum LaneReports {
  /// Concatenates arrays, and merges objects member by member. Otherwise the first value that is not null wins, except for the
  /// whole numbers of the members that are named in `sums`, `minima` or `maxima`.
  static func merge(_ reports: [[UInt8]], sums: Set<String> = [], minima: Set<String> = [], maxima: Set<String> = [])
    -> [UInt8]
  {
    func merge(_ first: JSONValue, _ second: JSONValue, named name: String) -> JSONValue {
      switch (first, second) {
      case (.null, _): return second
      case (.array(let first), .array(let second)): return .array(first + second)
      case (.object(var members), .object(let others)):
        for other in others {
          if let index = members.firstIndex(where: { $0.name == other.name }) {
            members[index].value = merge(members[index].value, other.value, named: other.name)
          } else {
            members.append(other)
          }
        }
        return .object(members)
      case (.number(let left), .number(let right)) where [sums, minima, maxima].contains(where: { $0.contains(name) }):
        let numbers = [left, right].map { UInt64(String(decoding: $0, as: UTF8.self)) ?? 0 }
        let (low, high) = (min(numbers[0], numbers[1]), max(numbers[0], numbers[1]))
        let combined = sums.contains(name) ? low &+ high : minima.contains(name) ? low : high
        return .number(Array("\(combined)".utf8))
      default: return first
      }
    }
    guard reports.count > 1 else { return reports[0] }
    let values = reports.compactMap { report in report.withUnsafeBytes { try? JSONValue(parsing: $0) } }
    var bytes: [UInt8] = []
    values.reduce(JSONValue.null) { merge($0, $1, named: "") }.append(to: &bytes)
    return bytes
  }
}
