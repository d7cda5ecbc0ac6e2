import FSAdmin
import FSEncoding
import FSPrimitives
import FSYAML

/// The contents of `DIR/cluster.yaml`, which describes a local cluster.
struct ClusterFile: Equatable {
  /// The display name. It also appears in every node's configuration.
  var name: String
  /// 128 random bits as 32 hex digits. Every certificate, token and data directory contains it.
  var id: String
  /// The address of each node, by name.
  var nodes: [String: String]

  var nodeNames: [String] {
    nodes.keys.sorted { ($0.count, $0) < ($1.count, $1) }
  }

  /// The ID as 16 bytes. `parse` and `init` have validated its digits.
  var idBytes: [UInt8] {
    guard let bytes = Hex.decode(id.utf8), bytes.count == 16 else { preconditionFailure("a cluster ID has 32 digits") }
    return bytes
  }

  static func checkName(_ name: String) throws(CommandError) {
    guard ClusterName.isValid(name) else {
      throw .usage("`\(name)` is not a valid cluster name", next: "Use \(ClusterName.rule) (--name demo).")
    }
  }

  var yaml: String {
    var text = """
      # A FileStore cluster with nodes on this machine. Created by `fscluster init` and read by the other commands.
      name: "\(name)"
      id: "\(id)"
      nodes:\(nodes.isEmpty ? " {}" : "")

      """
    for node in nodeNames { text += "  \(node): \"\(nodes[node] ?? "")\"\n" }
    return text
  }

  /// Parses the file. Throws a usage error if it is malformed.
  static func parse(_ yaml: String) throws(CommandError) -> ClusterFile {
    func malformed(_ problem: String) -> CommandError {
      .usage("cannot parse cluster.yaml: \(problem)", next: "Restore it from another copy or a backup.")
    }
    let file: ClusterFile?
    do throws(YAMLError) { file = try read(YAMLMapping(yaml)) } catch { throw malformed(error.description) }
    guard let file else { throw malformed("`name`, `id` and `nodes` are required") }
    guard Hex.decode(file.id.utf8)?.count == 16 else {
      throw .usage("the cluster ID in cluster.yaml must have 32 hex digits")
    }
    return file
  }

  /// Returns nil if a field is missing.
  private static func read(_ fields: YAMLMapping) throws(YAMLError) -> ClusterFile? {
    guard let name = try fields.string("name"), let id = try fields.string("id"),
      let nodes = try fields.strings("nodes")
    else { return nil }
    return ClusterFile(name: name, id: id, nodes: nodes)
  }
}
