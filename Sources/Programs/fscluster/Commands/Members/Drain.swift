import ArgumentParser
import FSAdmin

/// `fscluster drain NODE`: keeps all leadership off a node until the drain job is cancelled.
struct Drain: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Move all leaders off a node, for maintenance.",
    discussion: "Replicas stay on the node. Undo it with `fscluster jobs cancel`. A rerun waits for the same job.")

  @Argument(help: "The node.") var node: String
  @OptionGroup var options: JobOptions

  func run() throws(CommandError) {
    let cluster = try Cluster(options.connection.clientConfiguration())
    let job = try cluster.wait(for: begin(cluster), seconds: options.wait.seconds) { leadsNoShards(cluster) }
    guard job.state == "running" else { throw job.cancelledError }
    Console.out(
      options.json ? Console.json(job) : "\(node) leads no shards. To undo: fscluster jobs cancel \(job.id)")
  }

  private func begin(_ cluster: Cluster) throws(CommandError) -> JobInfo {
    let names = try cluster.decode(NodeList.self, "/v1/nodes").nodes.map(\.id)
    guard names.contains(node) else {
      throw .usage("node `\(node)` does not exist", next: "Known nodes: \(names.joined(separator: ", ")).")
    }
    if let job = try cluster.jobs().first(where: { $0.kind == "drain" && $0.state == "running" && $0.nodes == [node] })
    {
      return job
    }
    return try cluster.sendJobRequest(.post, "/v1/nodes/\(node)/drain")
  }

  /// Returns whether the node leads no shard. Uses the node's own report, or those of its peers if it does not respond.
  private func leadsNoShards(_ cluster: Cluster) -> Bool {
    guard let list = try? cluster.decode(NodeList.self, "/v1/nodes") else { return false }
    if let own = list.nodes.first(where: { $0.id == node }), own.state != "down" {
      return !own.replicas.contains { $0.role == "leader" }
    }
    return !list.nodes.flatMap(\.replicas).contains { $0.leader == node }
  }
}
