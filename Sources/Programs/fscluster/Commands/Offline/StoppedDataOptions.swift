import ArgumentParser
import FSAdmin
import FSInspect
import FSPrimitives

/// The options of commands that read the data directory of a stopped node.
struct StoppedDataOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The node's data directory (DIR/n1/data).", valueName: "dir")) var data: String
  @Option(
    help: ArgumentHelp(
      "The master key file for encrypted data (default: from the node's config.yaml).", valueName: "file"))
  var encryptionKeyFile: String?
  @Option(help: ArgumentHelp("The node's raw device (default: from the node's config.yaml).", valueName: "path"))
  var device: String?

  func open(lane: Int = 0) throws(CommandError) -> StoppedData {
    try StoppedData(data, keyFile: encryptionKeyFile, device: device, lane: LaneID(index: lane))
  }

  /// Calls `body` for each lane. Only one is open at a time, because it locks the directory.
  func mapLanes<Result>(_ body: (StoppedData) throws(CommandError) -> Result) throws(CommandError) -> [Result] {
    var (results, count) = ([Result](), 1)
    while results.count < count {
      let data = try open(lane: results.count)
      count = data.laneCount
      results.append(try body(data))
    }
    return results
  }
}
