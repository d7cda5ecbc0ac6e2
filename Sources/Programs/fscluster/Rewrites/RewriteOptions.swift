import ArgumentParser
import FSAdmin

/// Whether and how far a command waits for a rewrite, and how it prints the job.
struct RewriteWaitOptions: ParsableArguments {
  enum Phase: String, ExpressibleByArgument, CaseIterable { case start, copy, compare, exchange }

  @Flag(help: "Return at once. The job continues in the background.") var noWait = false
  @Option(help: ArgumentHelp("Pause the job before this phase, until `fscluster jobs resume`.", valueName: "phase"))
  var pauseBefore: Phase?
  @Flag(help: "Print the result as JSON.") var json = false

  /// The named arguments of the procedure.
  var arguments: [String] { pauseBefore.map { ["pause_before => '\($0.rawValue)'"] } ?? [] }

  /// Waits as requested, and prints the job. Throws if it has failed or was cancelled.
  func finish(_ id: RewriteID, _ cluster: Cluster) throws(CommandError) {
    let job = try noWait ? cluster.rewrite(id) : cluster.wait(for: id)
    Console.out(json ? Console.json(job) : job.line)
    guard let code = job.errorCode else { return }
    // The server's message has no period, unlike its detail and its hint.
    let sentences = job.errorLines.map { $0.hasSuffix(".") ? $0 : $0 + "." }
    throw .failed(
      job.state == "failed"
        ? "job \(id) has failed (SQLSTATE \(code))" : "job \(id) did not complete (SQLSTATE \(code))",
      next: sentences.joined(separator: " "))
  }
}

/// The options of the commands that start a rewrite.
struct RewriteOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The tables' database.", valueName: "name")) var database = "filestore"
  @Flag(help: "Show the steps, the space that they need, and what is in the way. Change nothing.") var dryRun = false
  @OptionGroup var wait: RewriteWaitOptions
  @OptionGroup var connection: ConnectionOptions

  /// Returns a constant of SQL, whose meaning does not depend on `standard_conforming_strings`.
  static func literal(_ text: String) -> String {
    let escaped = text.unicodeScalars.map { $0 == "'" || $0 == "\\" ? "\($0)\($0)" : "\($0)" }
    return "E'" + escaped.joined() + "'"
  }

  static func array(_ texts: [String]) -> String { "ARRAY[" + texts.map(literal).joined(separator: ", ") + "]" }

  /// Calls a procedure. `arguments` are expressions of SQL, with the named ones last.
  func perform(_ procedure: String, _ arguments: [String]) throws(CommandError) {
    let cluster = try Cluster(connection.clientConfiguration())
    let all = arguments + wait.arguments + ["dry_run => \(dryRun)"]
    let (job, plan) = try cluster.startRewrite(procedure, all, in: database)
    guard let job else { return try show(plan) }
    for warning in plan.warnings { Console.note("warning: \(Pretty.printable(warning))") }
    try wait.finish(job, cluster)
  }

  private func show(_ plan: RewritePlanInfo) throws(CommandError) {
    Console.out(wait.json ? Console.json(plan) : plan.lines.joined(separator: "\n"))
    guard plan.obstacles.isEmpty else {
      throw .failed("the job could not start", next: "Remove what is in the way, and run the command again.")
    }
  }
}
