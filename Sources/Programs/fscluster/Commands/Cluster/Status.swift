import ArgumentParser
import FSAdmin
import FSBackup
import FSEncoding
import FSFindings
import FileStoreClient
import Glibc

/// `fscluster status`: shows the cluster's problems, health and nodes.
struct Status: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show the cluster's health, problems and nodes.",
    discussion: """
      Exits with 3 if the cluster is degraded or unavailable.

      If the first node misses a leader or a node, all nodes are asked, and the most complete view is shown. A node \
      that does not respond to its peers is probed from this machine. It is "stopped" if the connection is refused or \
      its local process has exited, "unreachable" if its host does not respond, "partitioned" if it responds to this \
      machine, and "unresponsive" if it is running but does not. It is "rejected" if it runs on an old copy of its data directory. \
      Warnings about blocked writers, old snapshots and limits that are near do not change the exit status.
      """)

  @Flag(help: "Show all problems, nodes and replicas, with disk, scrub and memory details.") var verbose = false
  @Flag(help: "Refresh every second until interrupted.") var watch = false
  @Flag(help: "Print the complete status as JSON, one object per line.") var json = false
  @Option(help: ArgumentHelp("Report a transaction or pinned snapshot of this age.", valueName: "time"))
  var snapshotAge = "\(WorkloadRules.snapshotAgeSecondsDefault)s"
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    let ageSeconds = try DoctorOptions.seconds(snapshotAge, "--snapshot-age")
    let cluster = try Cluster(connection.clientConfiguration())
    let directory = try connection.place.localDirectory()
    guard watch else {
      let (report, output) = try fetch(cluster, directory, snapshotAgeSeconds: ageSeconds)
      Console.out(output)
      if report.cluster.health != "ok" { throw .silent(.degraded) }
      return
    }
    while true {
      do throws(CommandError) {
        let output = try fetch(cluster, directory, snapshotAgeSeconds: ageSeconds).output
        if !json, Console.outputIsTerminal { Console.write(Array("\u{1B}[H\u{1B}[2J".utf8), to: 1) }
        Console.out(output)
      } catch {
        Console.write(Array(error.text.utf8), to: 2)
      }
      sleep(1)
    }
  }

  /// Returns the current status, and the text or JSON to print for it.
  private func fetch(
    _ cluster: Cluster, _ directory: ClusterDirectory?, snapshotAgeSeconds: UInt64
  ) throws(CommandError) -> (report: StatusReport, output: String) {
    let source = try StatusSource(cluster) { (path) throws(CommandError) in try body(of: path, from: cluster) }
    let (about, info, nodes, list) = (source.infoBody, source.info, source.listBody, source.list)
    let running = info.leader == nil ? nil : runningJobs(source.cluster)
    let warnings = WarningList.fetch(from: source.cluster, snapshotAgeSeconds: snapshotAgeSeconds)
    let liveness = Liveness.diagnose(
      list.nodes, responders: source.responders, rejected: source.rejected, directory: directory)
    let check = info.leader == nil ? nil : StoredCheck.fetch(from: source.cluster)
    let backups = info.leader == nil ? nil : try? RecordedBackups(of: source.cluster, timeoutMilliseconds: 1000)
    let report = StatusReport(
      cluster: info, nodes: list.nodes, change: list.change, running: running, liveness: liveness, warnings: warnings,
      check: check, backups: backups)
    guard json else { return (report, report.lines(verbose: verbose).joined(separator: "\n")) }
    let parts = [
      "\"cluster\":\(String(decoding: about, as: UTF8.self))", "\"nodes\":\(Status.value("nodes", nodes) ?? "[]")",
      "\"change\":\(Status.value("change", nodes) ?? "null")", "\"placement\":\(running.map(Console.json) ?? "null")",
      "\"liveness\":\(Console.json(liveness))", "\"workload\":\(Console.json(warnings))",
      "\"check\":\(check.map(Console.json) ?? "null")",
      "\"backups\":\(backups.map { Console.json($0.results) } ?? "null")",
    ]
    return (report, "{\(parts.joined(separator: ","))}")
  }

  /// Returns the running jobs, or nil after a short timeout. They need a leader, and the rest of the status does not.
  private func runningJobs(_ cluster: Cluster) -> RunningJobs? {
    var request = ClientRequest(.get, "/v1/jobs")
    request.timeoutMilliseconds = 1000
    return try? Cluster.decode(RunningJobs.self, cluster.send(request).body, of: request.path)
  }

  /// Returns the body of a successful response. The timeout is short, because an operator is waiting.
  private func body(of path: String, from cluster: Cluster) throws(CommandError) -> [UInt8] {
    var request = ClientRequest(.get, path)
    request.timeoutMilliseconds = 5000
    let response: ClientResponse
    do throws(CommandError) {
      response = try cluster.response(to: request)
    } catch {
      throw Status.diagnosed(error, endpoints: cluster.client.configuration.endpoints)
    }
    if let problem = response.problem { throw Cluster.error(problem) }
    return response.body
  }

  /// Adds the state of each endpoint to `error` if none of them accepts connections.
  private static func diagnosed(_ error: CommandError, endpoints: [Endpoint]) -> CommandError {
    let addresses: [String] = endpoints.map { NodeAddress.text($0.host, $0.port) }
    let probes = PortProbe.run(addresses)
    if probes.contains(.accepted) { return error }
    var lines: [String] = []
    for (address, probe) in zip(addresses, probes) {
      lines.append("\(address) is \(Liveness.classify(probe, process: .unknown).text)")
    }
    lines.append("Check that the nodes are running. `fscluster start` starts local nodes.")
    return .failed(error.message, next: lines.joined(separator: "\n           "))
  }

  /// Returns a member of a JSON object verbatim, including fields that this program does not know.
  private static func value(_ name: String, _ body: [UInt8]) -> String? {
    guard case .object(let members)? = try? JSONValue.parse(body) else { return nil }
    return members.first { $0.name == name }.map { String(decoding: $0.value.bytes, as: UTF8.self) }
  }
}
