import ArgumentParser
import FSAdmin
import FSInspect

/// `fscluster inspect --data DIR`: describes and checks the files of a stopped node, without modifying them.
struct Inspect: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Describe the data files of a stopped node.",
    discussion: """
      Shows the superblocks, the shards and the log. Exits with 1 if data is damaged.

      Reads every page reachable from the newest superblock, and every log block. Modifies nothing.
      """)

  @OptionGroup var stopped: StoppedDataOptions
  @Option(help: "The lane to show.") var lane: UInt8 = 0
  @Flag(help: "List every block of the log with its records.") var blocks = false
  @Flag(help: "Print the result as JSON.") var json = false

  func run() throws(CommandError) {
    let report = try stopped.open(lane: Int(lane)).inspect(listingBlocks: blocks)
    if json {
      Console.out(Console.json(report))
    } else {
      for line in report.lines { Console.out(line) }
    }
    guard report.damage.isEmpty else {
      throw .failed(
        "data is damaged at \(Pretty.count(report.damage.count, "location"))",
        next: "Make a copy of the data directory before you try to repair it.")
    }
  }
}
