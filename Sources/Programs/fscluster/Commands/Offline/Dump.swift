import ArgumentParser
import FSAdmin
import FSInspect

/// `fscluster dump --data DIR`: prints the rows of a stopped node. It needs no running cluster.
struct Dump: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Salvage rows from the data files of a stopped node.",
    discussion: """
      The output is NDJSON, and is not a backup. For a running cluster, use `fscluster export`, `fscluster backup` or \
      pg_dump.

      Prints the rows of the newest durable checkpoint, shard by shard. Log entries after the checkpoint are not applied: \
      they may include both acknowledged and unacknowledged writes, and only a quorum can tell them apart. Their range \
      is reported on standard error. A node writes a checkpoint after every 64 MiB of log.

      With --table, each line is a row. Without it, each line is {"table":NAME,"row":{…}} and all user tables are \
      printed. Old row versions (MVCC history) are omitted, and so are the writes that a transaction had not yet \
      applied to their rows, even if it had committed. Each page is verified before its rows are printed; rows in \
      damaged pages are skipped, and the exit code is 1. The data directory is not modified.
      """)

  @OptionGroup var stopped: StoppedDataOptions
  @Option(help: ArgumentHelp("Print only this table, which may be a system table.", valueName: "name")) var table:
    String?
  @Argument(help: "The output file; - writes to standard output.") var file = "-"

  func run() throws(CommandError) {
    var shards = ShardLanes()
    _ = try stopped.mapLanes { (lane) throws(CommandError) in try lane.addShards(to: &shards) }
    let output = try ExportFile(file)
    let lanes = try stopped.mapLanes { (lane) throws(CommandError) in
      try lane.dump(table: table, lanes: shards) { bytes throws(CommandError) in try output.write(bytes) }
    }
    var result = lanes[0]
    (result.rows, result.damage) = (lanes.reduce(0) { $0 + $1.rows }, lanes.flatMap(\.damage))
    result.logNotes = lanes.flatMap(\.logNotes)
    if result.damage.isEmpty, let table, !lanes.contains(where: \.isTableFound) {
      throw .usage("table `\(table)` does not exist in this checkpoint", next: "Omit --table to print all tables.")
    }
    try output.finish()
    guard result.damage.isEmpty else {
      // A shard that has just moved between lanes may be only in a snapshot that the notes mention.
      for line in result.damage + result.logNotes { Console.note(line) }
      throw .failed(
        "dump is incomplete: \(Pretty.count(result.rows, "row")) printed, \(Pretty.count(result.damage.count, "error"))",
        next: "See `fscluster verify --data \(stopped.data)`. Other nodes have the missing rows.")
    }
    Console.note("\(Pretty.count(result.rows, "row")) from checkpoint \(result.epoch)")
    for line in result.logNotes { Console.note(line) }
  }
}
