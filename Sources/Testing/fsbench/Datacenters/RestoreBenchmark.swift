import Foundation

/// Measures how fast this build and a reference build restore the same backup into a new cluster.
struct RestoreBenchmark {
  /// The directory with the programs that write the backups, and whose restore is the reference.
  let reference: String
  let rounds: Int
  let port: UInt16
  let directory: String

  private static let rowCount = 200_000

  /// Measures a table of the row API, and then a table of SQL with the same rows.
  func run() throws(BenchError) -> [BenchMeasurement] {
    let scratch = try Scratch(under: directory)
    defer { withExtendedLifetime(scratch) {} }
    let count = Self.rowCount
    let file = scratch.path + "/rows.csv"
    let rows = (0..<count).map { "\($0 * 7919 % count),customer \($0),user\($0)@example.com,\($0 % 1000)\n" }
    guard FileManager.default.createFile(atPath: file, contents: Data(("id,name,email,balance\n" + rows.joined()).utf8))
    else { throw .failed("\(file) cannot be written") }
    let load = ["import", "rows", file, "--batch", "500"]
    let create = ["sql", "-c", "create table rows (id bigint primary key, name text, email text, balance bigint)"]
    return [
      try measure("restore", filledBy: [load + ["--create", "--key", "id"]], under: scratch.path),
      try measure("restore-sql", filledBy: [create, load], under: scratch.path),
    ]
  }

  private func measure(_ name: String, filledBy commands: [[String]], under path: String) throws(BenchError)
    -> BenchMeasurement
  {
    /// Returns the rows per second of some commands, in a new cluster.
    func rate(_ programs: String, _ commands: [[String]]) throws(BenchError) -> Double {
      let cluster = try LocalCluster(programs: programs, port: port, under: path)
      defer { withExtendedLifetime(cluster) {} }
      let start = Clock.wall.seconds
      for command in commands { try cluster.run(command) }
      return Double(Self.rowCount) / (Clock.wall.seconds - start)
    }
    let backup = path + "/" + name
    _ = try rate(reference, commands + [["backup", "create", backup]])
    var own: [Double] = []
    var other: [Double] = []
    for _ in 1...rounds {
      own.append(try rate(Program.ownDirectory, [["restore", backup]]))
      other.append(try rate(reference, [["restore", backup]]))
    }
    return BenchMeasurement(
      name: "backup/" + name, value: own.median, unit: .perSecond,
      reference: .init(name: "reference build", value: other.median))
  }
}
