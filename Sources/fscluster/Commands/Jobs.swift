import ArgumentParser

/// `fscluster jobs [explain ID | cancel ID]`: what is done to shards, and why.
struct Jobs: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show, explain or cancel splits, merges, moves and drains.",
    subcommands: [List.self, Explain.self, Cancel.self], defaultSubcommand: List.self)

  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Show the jobs that are under way.")

    @Flag(help: "Show those that have ended instead.") var ended = false
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let jobs = try Cluster(connection.clientConfiguration()).jobs(ended: ended)
      if json { return Console.out(Console.json(["jobs": jobs])) }
      if jobs.isEmpty { return Console.out(ended ? "No job has ended." : "No job is under way.") }
      let rows = jobs.map { [String($0.id), $0.kind, $0.state, $0.subject, $0.reason] }
      for line in Humane.table([["job", "kind", "state", "about", "reason"]] + rows, right: [0]) { Console.out(line) }
    }
  }

  struct Explain: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Say why a job was begun, and what it waits for.")

    @Argument(help: "Number of the job.") var id: UInt64
    @Flag(help: "Print the job as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let job = try Cluster(connection.clientConfiguration()).decode(JobAnswer.self, "/v1/jobs/\(id)")
      if json { return Console.out(Console.json(job)) }
      Console.out("\(job.line)\nreason: \(job.reason)")
      if let obstacle = job.waitsFor { Console.out("waits for \(obstacle)") }
    }
  }

  struct Cancel: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Give a job up, and wait for its end.")

    @Argument(help: "Number of the job.") var id: UInt64
    @OptionGroup var options: JobOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(options.connection.clientConfiguration())
      let job = try cluster.wait(for: cluster.orderJob(.delete, "/v1/jobs/\(id)"), seconds: options.wait.seconds)
      Console.out(options.json ? Console.json(job) : job.line)
      guard job.state == "cancelled" else {
        throw .failed("it was too late: job \(id) is done", next: "See `fscluster shards`.")
      }
    }
  }
}
