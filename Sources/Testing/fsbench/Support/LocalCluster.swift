import FileStoreClient
import Foundation

/// Nodes on loopback, which accept injected faults. They are killed and removed when this object is released.
final class LocalCluster {
  let endpoints: [Endpoint]
  private let fscluster: Program
  private let scratch: Scratch
  private var nodes: [Child] = []

  /// Creates the cluster with the programs in a directory, and waits until it is healthy. `flags` are passed to each node.
  init(
    programs: String, port: UInt16, under parent: String, count: UInt16 = 3, isSecure: Bool = true, flags: [String] = []
  )
    throws(BenchError)
  {
    endpoints = (0..<count).map { Endpoint(isSecure: isSecure, host: "127.0.0.1", port: port + $0) }
    (fscluster, scratch) = (Program(path: programs + "/fscluster"), try Scratch(under: parent))
    try run(
      ["init", "--name", "bench"] + endpoints.map { "--node=\($0.authority)" } + (isSecure ? [] : ["--insecure"]))
    for node in 1...count {
      let arguments = ["--config", "\(path)/n\(node)/config.yaml", "--faults", "on", "--balance", "off"]
      nodes.append(try Program(path: programs + "/filestored").background(arguments + flags))
    }
    let deadline = Clock.wall.seconds + 60
    while (try? run(["status"])) == nil {
      guard Clock.wall.seconds < deadline, nodes.allSatisfy(\.isRunning) else {
        throw .failed("the cluster on port \(port) did not start")
      }
      Thread.sleep(forTimeInterval: 0.1)
    }
  }

  deinit { for node in nodes { node.kill() } }

  private var path: String { scratch.path + "/cluster" }
  var authority: String { path + "/ca/nodes.pem" }
  var processes: [Int32] { nodes.map(\.pid) }

  /// Runs `fscluster` on this cluster, and returns its output without the final newline.
  @discardableResult func run(_ arguments: [String]) throws(BenchError) -> String {
    let output = try fscluster.output(arguments + ["--directory", path])
    return String(decoding: output, as: UTF8.self).trimmingCharacters(in: .newlines)
  }
}
