import ArgumentParser
import FSAdmin
import FSInspect

/// `fscluster verify --data DIR`: checks all files of a stopped node for corruption, without modifying them.
struct Verify: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Check the data files of a stopped node for damage.",
    discussion: """
      Exits with 1 if a problem is found. For a backup, use `fscluster backup verify`. For the tables of a running \
      cluster, use `fscluster check`.

      Reads all pages reachable from both superblocks, every row, the bitmaps, the boot records, and the whole log as \
      recovery from either checkpoint would. Checks checksums, counts, the state hash and the directory's identity. \
      Modifies nothing. Each problem is reported with its file and offset. A torn write at the end of the log is \
      normal after a crash and is not a problem.
      """)

  @OptionGroup var stopped: StoppedDataOptions
  @Flag(help: "Print the result as JSON.") var json = false

  func run() throws(CommandError) {
    let lanes = try stopped.mapLanes { (lane) throws(CommandError) in try lane.verify() }
    let result = lanes.dropFirst().reduce(into: lanes[0]) { $0.add(lane: $1) }
    if json {
      Console.out(Console.json(result))
    } else {
      for line in result.lines { Console.out(line) }
    }
    guard result.isSound else {
      throw .failed(
        "verification found \(Pretty.count(result.findings.count, "problem"))",
        next: "Make a copy of the data directory before you try to repair it.")
    }
  }
}
