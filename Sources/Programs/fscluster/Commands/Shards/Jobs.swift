import ArgumentParser
import FSAdmin

/// `fscluster jobs [explain ID | cancel ID | pause ID | resume ID]`: lists and controls operations on shards, and online rewrites.
struct Jobs: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show, explain or cancel splits, merges, moves, drains and rewrites.",
    subcommands: [List.self, Explain.self, Cancel.self, Pause.self, Resume.self], defaultSubcommand: List.self)

  struct List: ParsableCommand {
    private struct Listing: Encodable {
      var jobs: [JobInfo]
      var rewrites: [RewriteInfo] = []
    }

    static let configuration = CommandConfiguration(abstract: "List running jobs.")

    @Flag(help: "List finished jobs instead.") var ended = false
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(connection.clientConfiguration())
      var listing = Listing(jobs: try cluster.jobs(ended: ended))
      // The other jobs are needed most when SQL is unavailable.
      do { listing.rewrites = try cluster.rewrites(ended: ended) } catch {
        Console.note("warning: cannot list the rewrites: \(error.message)")
      }
      if json { return Console.out(Console.json(listing)) }
      var rows = listing.jobs.map { [String($0.id), $0.kind, $0.state, $0.subject, $0.reason] }
      rows += listing.rewrites.map { [$0.name.description, $0.kind, $0.state, $0.tableList, $0.progress] }
      if rows.isEmpty { return Console.out(ended ? "No finished jobs." : "No running jobs.") }
      for line in Pretty.table([["job", "kind", "state", "target", "reason"]] + rows, right: [0]) { Console.out(line) }
    }
  }

  struct Explain: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Show why a job was started and what it is waiting for.")

    @Argument(help: "The job ID.") var id: JobID
    @Flag(help: "Print the job as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(connection.clientConfiguration())
      switch id {
      case .shards(let number): show(try cluster.decode(JobInfo.self, "/v1/jobs/\(number)"))
      case .rewrite(let name): show(try cluster.rewrite(name))
      }
    }

    private func show(_ job: JobInfo) {
      if json { return Console.out(Console.json(job)) }
      Console.out("\(job.line)\nreason: \(job.reason)")
      if let obstacle = job.waitsFor { Console.out("waiting for \(obstacle)") }
    }

    private func show(_ job: RewriteInfo) {
      if json { return Console.out(Console.json(job)) }
      let origin = "started by \(Pretty.printable(job.owner)) at \(job.startedAt)"
      let end = job.finishedAt.map { ["ended at \($0)"] } ?? []
      for line in [job.line, origin] + end + [job.progress] + job.errorLines { Console.out(line) }
    }
  }

  struct Cancel: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Cancel a job and wait for it to end.")

    @Argument(help: "The job ID.") var id: JobID
    @OptionGroup var options: JobOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(options.connection.clientConfiguration())
      switch id {
      case .shards(let number): try cancel(number, cluster)
      case .rewrite(let name):
        try cluster.control(name, with: "fs_cancel_rewrite", ["wait => false"])
        let job = try cluster.wait(for: name, seconds: options.wait.seconds)
        Console.out(options.json ? Console.json(job) : job.line)
      }
    }

    private func cancel(_ id: UInt64, _ cluster: Cluster) throws(CommandError) {
      let job = try cluster.wait(for: cluster.sendJobRequest(.delete, "/v1/jobs/\(id)"), seconds: options.wait.seconds)
      Console.out(options.json ? Console.json(job) : job.line)
      guard job.state == "cancelled" else {
        throw .failed("cannot cancel job \(id): it has already completed", next: "See `fscluster shards`.")
      }
    }
  }

  struct Pause: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Pause a rewrite. Writers still maintain its copy.")

    @Argument(help: "The job ID, as DATABASE/NUMBER.") var id: RewriteID
    @Flag(help: "Print the job as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(connection.clientConfiguration())
      try cluster.control(id, with: "fs_pause_rewrite")
      let job = try cluster.rewrite(id)
      Console.out(json ? Console.json(job) : job.line)
    }
  }

  struct Resume: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Continue a rewrite and wait for it to end.")

    @Argument(help: "The job ID, as DATABASE/NUMBER.") var id: RewriteID
    @OptionGroup var wait: RewriteWaitOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(connection.clientConfiguration())
      try cluster.control(id, with: "fs_resume_rewrite", ["wait => false"] + wait.arguments)
      try wait.finish(id, cluster)
    }
  }
}
