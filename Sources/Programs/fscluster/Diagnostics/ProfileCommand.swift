import ArgumentParser
import FSAdmin
import FileStoreClient
import FoundationEssentials
import Glibc

/// `fscluster profile NODE`: saves a flame graph of a running node.
struct ProfileCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "profile", abstract: "Save a flame graph of where a running node spends its CPU time.",
    discussion: "The node samples its own threads and keeps serving. Open the file in a web browser.")

  @Argument(help: "The node, such as n1.") var node: String
  @Option(help: "How long to sample, from 1 to 60.") var seconds = 10
  @Flag(help: "Write folded stacks, for flamegraph.pl or speedscope, instead of SVG.") var folded = false

  @Option(
    name: .shortAndLong, help: ArgumentHelp("The file to write (default: NODE.svg or NODE.folded).", valueName: "file"),
    completion: .file())
  var output: String?

  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  private struct Summary: Encodable {
    var node, file: String
    var samples, droppedSamples: Int
  }

  /// The time that the node may take to resolve function names.
  private static let slackSeconds = 50

  func validate() throws {
    guard (1...60).contains(seconds) else { throw ValidationError("--seconds must be from 1 to 60.") }
  }

  func run() throws(CommandError) {
    let profile = try record()
    let file = output ?? "\(node).\(folded ? "folded" : "svg")"
    try OutputFile(file, flags: O_TRUNC).write(Array((folded ? profile.folded : FlameGraph(profile).svg).utf8))
    let summary = Summary(node: node, file: file, samples: profile.samples, droppedSamples: profile.droppedSamples)
    Console.out(json ? Console.json(summary) : "Wrote \(Pretty.count(summary.samples, "sample")) to \(file).")
    if summary.droppedSamples > 0 {
      Console.note("The last \(Pretty.count(summary.droppedSamples, "sample")) did not fit. Use fewer --seconds.")
    }
  }

  private func record() throws(CommandError) -> Profile {
    let surveyor = try NodeSurveyor(connection.clientConfiguration())
    let survey = try surveyor.survey()
    if let silent = survey.silent.first(where: { $0.node == node }) {
      throw .failed("\(node) is not responding: \(silent.reason)", next: "See `fscluster doctor`.")
    }
    guard survey[node] != nil else {
      let known = survey.reports.map(\.node) + survey.silent.map(\.node)
      throw .usage("node `\(node)` was not found", next: "Known nodes: \(known.joined(separator: ", ")).")
    }
    if !json { Console.note("Sampling \(node) for \(seconds) s.") }
    let response = try surveyor.send(
      ClientRequest(.post, "/v1/profile?seconds=\(seconds)"), to: node,
      milliseconds: UInt32(seconds + Self.slackSeconds) * 1000)
    if let problem = response.problem { throw Cluster.error(problem) }
    guard let profile = try? JSONDecoder.decodeSnakeCase(Profile.self, response.body), profile.node == node else {
      throw .failed("the response is not a profile of \(node)", next: "Pass the node's own address in --endpoints.")
    }
    return profile
  }
}
