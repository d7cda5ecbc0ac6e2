import ArgumentParser

/// `fscluster drain NODE`: the node leads nothing, until its job is cancelled.
struct Drain: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Move all leaders off a node, and keep them off.",
    discussion: "Its replicas stay. `fscluster jobs cancel` undoes it. Repeated, it waits for the same job.")

  @Argument(help: "The node.") var node: String
  @OptionGroup var options: JobOptions

  func run() throws(CommandError) {
    let cluster = try Cluster(options.connection.clientConfiguration())
    let job = try cluster.wait(for: begin(cluster), seconds: options.wait.seconds) { leadsNothing(cluster) }
    guard job.state == "running" else { throw job.givenUp }
    Console.out(
      options.json ? Console.json(job) : "\(node) leads no shard. To undo that: fscluster jobs cancel \(job.id)")
  }

  private func begin(_ cluster: Cluster) throws(CommandError) -> JobAnswer {
    let names = try cluster.decode(NodeList.self, "/v1/nodes").nodes.map(\.id)
    guard names.contains(node) else {
      throw .usage("there is no node `\(node)`", next: "There are \(names.joined(separator: ", ")).")
    }
    if let job = try cluster.jobs().first(where: { $0.kind == "drain" && $0.state == "running" && $0.nodes == [node] })
    {
      return job
    }
    return try cluster.orderJob(.post, "/v1/nodes/\(node)/drain")
  }

  /// By its own word; by that of the others when it does not answer in time.
  private func leadsNothing(_ cluster: Cluster) -> Bool {
    guard let list = try? cluster.decode(NodeList.self, "/v1/nodes") else { return false }
    if let own = list.nodes.first(where: { $0.id == node }), own.state != "down" {
      return !own.replicas.contains { $0.role == "leader" }
    }
    return !list.nodes.flatMap(\.replicas).contains { $0.leader == node }
  }
}
