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

  /// Adding a row to a hash table, and searching one.
  static let hashedRow = 0.6
  static let probe = 0.3
  /// Evaluating the conditions of a join for a pair of rows, and returning a pair.
  static let testedPair = 0.6
  static let returnedPair = 0.3
  /// Running a plan again for another outer row. Its requests are not batched, and may each take a round trip.
  static let restart = 50.0
}
