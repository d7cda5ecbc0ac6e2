import ArgumentParser
import FSAdmin
import FSEncoding
import FSTransport
import FoundationEssentials
import Glibc

/// `fscluster kubernetes`: creates the credentials of a cluster in Kubernetes, and runs inside its pods
/// (Docs/Decisions/0046).
struct Kubernetes: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Run a cluster in Kubernetes.",
    discussion: "Only `init` is for operators. The manifests in Deploy/kubernetes run the other commands in each pod.",
    subcommands: [Create.self, Prepare.self, Agent.self, PreStop.self])

  struct Create: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "init",
      abstract: "Create the ID and the CAs of a cluster whose nodes will be pods.",
      discussion: "The directory must not exist. Upload it with Deploy/kubernetes/apply-secret, and keep it safe.")

    @Argument(help: ArgumentHelp("Directory of the new cluster.", valueName: "dir"), completion: .directory)
    var directory: String
    @Option(help: ArgumentHelp("Name of the cluster.", valueName: "name")) var name = "filestore"

    func run() throws(CommandError) {
      let plan = try ClusterPlan(withoutNodes: name)
      try ClusterMaker(plan: plan, path: URL(fileURLWithPath: directory).path).make()
      Console.out("Created the credentials of cluster \(name) in \(directory).")
      Console.out("Upload them with: Deploy/kubernetes/apply-secret \(directory)")
    }
  }

  struct Prepare: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "In the init container: prepare the pod's volume, certificate and configuration.")

    func run() throws(CommandError) {
      Kubernetes.exitOnTermination()
      var preparer = PodPreparer(pod: try Pod())
      try preparer.run()
    }
  }

  struct Agent: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "In the sidecar: keep the membership and the pod's certificate up to date.")

    func run() throws(CommandError) {
      Kubernetes.exitOnTermination()
      var agent = try PodAgent(pod: Pod())
      agent.run()
    }
  }

  struct PreStop: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "In the preStop hook: if the pod is being scaled away, wait until its node has been removed.")

    func run() throws(CommandError) { try ScaleDownWait(pod: Pod()).run() }
  }

  /// A container's first process ignores SIGTERM unless it has a handler. Every step of these commands survives a
  /// crash, so they can exit at once. The code is that of a killed process, because `prepare` has not succeeded.
  private static func exitOnTermination() {
    signal(SIGTERM) { number in _exit(128 + number) }
  }
}

extension ClusterPlan {
  /// Describes a cluster whose nodes format their own data directories.
  fileprivate init(withoutNodes name: String) throws(CommandError) {
    try ClusterFile.checkName(name)
    file = ClusterFile(name: name, id: Hex.encode(Entropy.bytes(16)), nodes: [:])
    addresses = []
    insecure = false
  }
}
