import ArgumentParser
import FSAdmin

/// `fscluster jobs [explain ID | cancel ID]`: lists, explains and cancels operations on shards.
struct Jobs: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show, explain or cancel splits, merges, moves and drains.",
    subcommands: [List.self, Explain.self, Cancel.self], defaultSubcommand: List.self)

  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "List running jobs.")

    @Flag(help: "List finished jobs instead.") var ended = false
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let jobs = try Cluster(connection.clientConfiguration()).jobs(ended: ended)
      if json { return Console.out(Console.json(["jobs": jobs])) }
      if jobs.isEmpty { return Console.out(ended ? "No finished jobs." : "No running jobs.") }
      let rows = jobs.map { [String($0.id), $0.kind, $0.state, $0.subject, $0.reason] }
      for line in Pretty.table([["job", "kind", "state", "target", "reason"]] + rows, right: [0]) { Console.out(line) }
    }
  }

  struct Explain: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Show why a job was started and what it is waiting for.")

    @Argument(help: "The job ID.") var id: UInt64
    @Flag(help: "Print the job as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let job = try Cluster(connection.clientConfiguration()).decode(JobInfo.self, "/v1/jobs/\(id)")
      if json { return Console.out(Console.json(job)) }
      Console.out("\(job.line)\nreason: \(job.reason)")
      if let obstacle = job.waitsFor { Console.out("waiting for \(obstacle)") }
    }
  }

  struct Cancel: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Cancel a job and wait for it to end.")

    @Argument(help: "The job ID.") var id: UInt64
    @OptionGroup var options: JobOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(options.connection.clientConfiguration())
      let job = try cluster.wait(for: cluster.sendJobRequest(.delete, "/v1/jobs/\(id)"), seconds: options.wait.seconds)
      Console.out(options.json ? Console.json(job) : job.line)
      guard job.state == "cancelled" else {
        throw .failed("cannot cancel job \(id): it has already completed", next: "See `fscluster shards`.")
      }
    }
  }
}
