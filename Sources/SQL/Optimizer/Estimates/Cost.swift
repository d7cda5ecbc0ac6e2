import FSSQLTypes

/// The relative costs by which plans are compared. Reading one row of a range costs 1.
enum Cost {
  /// Starting to read, which takes a request to a shard.
  static let request = 25.0
  /// Finding the start of one of several ranges.
  static let seek = 8.0
  /// Reading one of several rows by its key.
  static let pointRead = 6.0
  static let sortedRow = 1.0
  static let tableRowsMin = 1_000.0

  /// Adding a row to a hash table, searching one, and returning a pair of rows.
  private static let hashedRow = 0.6
  private static let probe = 0.3
  private static let pair = 0.3

  // The cost of a join does not include that of its left input. All arguments but costs are numbers of rows.

  /// A join that reads its right input once, at the cost `reading`.
  static func hashJoin(hashed: Double, probing: Double, result: Double, reading: Double) -> Double {
    reading + hashed * hashedRow + probing * probe + result * pair
  }

  /// A join without keys, which tests every pair.
  static func nestedLoop(left: Double, right: Double, reading: Double) -> Double { reading + left * right * pair }

  /// A join that finds the rows for each batch of the left input in an index, at the cost `perKey` for each left row.
  static func indexJoin(left: Double, result: Double, perKey: Double) -> Double {
    let batches = (left / Double(SQLLimits.batchRowsMax)).rounded(.up)
    return hashJoin(hashed: result, probing: left, result: result, reading: batches * request + left * perKey)
  }
}
