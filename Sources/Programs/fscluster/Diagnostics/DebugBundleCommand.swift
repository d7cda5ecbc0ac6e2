import ArgumentParser
import FSAdmin
import FSCZlib
import FSEncoding
import FileStoreClient
import Glibc

/// `fscluster debug-bundle`: saves the state of a cluster in one archive, for a bug report.
struct DebugBundleCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "debug-bundle", abstract: "Save status, metrics and logs for a bug report.",
    discussion: """
      The archive has no secrets, rows or keys. It does have addresses, file paths, user names and table definitions. \
      If something could not be collected, missing.txt says what, and the command exits with 3.
      """)

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp("The file to create (default: filestore-debug-TIME.tar.gz).", valueName: "file"),
    completion: .file())
  var output: String?

  @OptionGroup var limits: DoctorOptions
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  private struct Summary: Encodable {
    var file: String
    var nodes, missing: [String]
  }

  func run() throws(CommandError) {
    let surveyor = try NodeSurveyor(connection.clientConfiguration())
    let diagnosis = try limits.diagnose(with: surveyor, query: "?details=true")
    let bundle = DebugBundle(diagnosis, surveyor)
    let now = secondsSince1970
    var archive = TarArchive(modified: now)
    for (name, content) in bundle.files { archive.add("filestore-debug/" + name, content) }
    let file = output ?? "filestore-debug-\(now).tar.gz"
    try Self.writeCompressed(archive.finished(), to: OutputFile(file, flags: O_EXCL))

    let summary = Summary(file: file, nodes: diagnosis.after.reports.map(\.node), missing: bundle.missing)
    Console.out(json ? Console.json(summary) : "Wrote \(file) with \(summary.nodes.joined(separator: ", ")).")
    guard !bundle.missing.isEmpty else { return }
    if !json { for line in bundle.missing { Console.note("Missing: \(Pretty.printable(line))") } }
    throw .silent(.degraded)
  }

  private static func writeCompressed(_ bytes: [UInt8], to file: OutputFile) throws(CommandError) {
    guard let stream = gzdopen(dup(file.descriptor), "wb") else { throw file.lastError }
    let written = gzfwrite(bytes, 1, bytes.count, stream)
    guard gzclose(stream) == Z_OK, written == bytes.count else { throw file.lastError }
  }
}

/// Collects the files of a debug bundle.
///
/// Invariant: no file has row data. Nodes leave it out of their diagnostics and log lines, shard boundaries are removed
/// here, and an error response is recorded only by its code.
struct DebugBundle {
  private static let shardMembers: Set = ["id", "table", "leader", "replicas", "epoch", "colocation"]

  private(set) var files: [(name: String, content: [UInt8])] = []
  /// What could not be collected, and why.
  private(set) var missing: [String] = []
  private let surveyor: NodeSurveyor

  init(_ diagnosis: Diagnosis, _ surveyor: NodeSurveyor) {
    self.surveyor = surveyor
    let (survey, report) = (diagnosis.after, diagnosis.report)
    add("doctor.txt", lines: report.lines)
    add("doctor.json", lines: [Console.json(report)])
    missing = survey.silent.map { "\($0.node): \($0.reason)" }
    // A node's name becomes a path, so it must be what it should be.
    for node in survey.reports where node.node.utf8.count <= 12 && node.node.dropFirst().allSatisfy(\.isNumber) {
      files.append(("\(node.node)/diagnostics.json", surveyor.bodies[node.node] ?? []))
      add("\(node.node)/settings.yaml", lines: [node.settings ?? ""])
      add("\(node.node)/log.txt", lines: node.log ?? [])
      fetch("/metrics", from: node.node, as: "\(node.node)/metrics.txt")
      fetch("/v1/cluster", from: node.node, as: "\(node.node)/cluster.json")
    }
    if let node = (survey.reports.first { $0.node == $0.leader } ?? survey.reports.first)?.node {
      for name in ["nodes", "jobs", "events", "tables"] { fetch("/v1/\(name)", from: node, as: "\(name).json") }
      fetch("/v1/shards", from: node, as: "shards.json", Self.withoutBoundaries)
    }
    if !missing.isEmpty { add("missing.txt", lines: missing) }
  }

  private mutating func add(_ name: String, lines: [String]) {
    files.append((name, Array(lines.map { $0 + "\n" }.joined().utf8)))
  }

  private mutating func fetch(
    _ path: String, from node: String, as name: String, _ filter: ([UInt8]) -> [UInt8] = { $0 }
  ) {
    do throws(CommandError) {
      let response = try surveyor.send(ClientRequest(.get, path), to: node)
      guard let problem = response.problem else { return files.append((name, filter(response.body))) }
      missing.append("\(name): \(problem.status) \(problem.code)")
    } catch { missing.append("\(name): \(error.message)") }
  }

  /// Keeps only the members of a shard listing that are known not to contain keys.
  static func withoutBoundaries(_ listing: [UInt8]) -> [UInt8] {
    var json = JSONObjectWriter()
    listing.withUnsafeBytes { body in
      let shards = (JSONPart(body)["shards"]?.elements ?? []).map { shard in
        var json = JSONObjectWriter()
        for (name, value) in shard.members where shardMembers.contains(name) { json.add(name, json: Array(value.text)) }
        return json.finish()
      }
      json.add("shards", shards)
    }
    return json.finish()
  }
}
