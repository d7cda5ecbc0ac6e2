import ArgumentParser
import FSAdmin
import FSEncoding
import FSPrimitives
import FSSealing
import FSVolume
import FoundationEssentials

/// `fscluster keys`: manages the encryption keys of nodes.
struct Keys: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show or rotate the keys that encrypt data at rest.", subcommands: [Show.self, List.self, Rotate.self])

  /// `fscluster keys list [NODE…]`
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "List the data keys of local nodes, and the master keys that wrap them.",
      discussion: "A node's encryption-key-file must contain every master key listed for it.")

    @Argument(help: "The nodes (default: all in the directory).") var nodes: [String] = []
    @OptionGroup var local: LocalOptions

    func run() throws(CommandError) {
      let directory = try ClusterDirectory.named(local.directory)
      var found: [NodeKeys] = []
      for node in try directory.nodes(nodes) { found.append(try NodeKeys(node, directory)) }
      local.print(found) { $0.text }
    }
  }

  /// `fscluster keys status [NODE…]`
  struct Show: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "status",
      abstract: "Show the age of each node's data key, and the progress of re-encryption.",
      discussion: "Exits with 3 if a node does not respond.")

    @Argument(help: "The nodes (default: all in the cluster).") var nodes: [String] = []
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let found = try EncryptionClient.find(nodes, connection.clientConfiguration())
      EncryptionStatus.print(found.responding.map(\.status), asJSON: json)
      for (node, reason) in found.silent { Console.note("fscluster: \(node) did not respond: \(reason)") }
      if !found.silent.isEmpty { throw .silent(.degraded) }
    }
  }

  /// `fscluster keys rotate [NODE…]`
  struct Rotate: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make running nodes reload their master keys, switch to a new data key and re-encrypt their data.",
      discussion: """
        Each node rereads its encryption-key-file, wraps its data keys with the first master key in that file, and \
        encrypts new writes with a new data key. It then rewrites its existing data in the background, and destroys \
        the old data keys. Reads and writes continue throughout.
        """)

    @Argument(help: "The nodes (default: all in the cluster).") var nodes: [String] = []
    @Flag(help: "Wait until the nodes have destroyed their old data keys.") var wait = false
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let found = try EncryptionClient.find(nodes, connection.clientConfiguration())
      if let (node, reason) = found.silent.first {
        throw .failed(
          "\(node) did not respond: \(reason)", next: "Start it, or name the other nodes. No key was rotated.")
      }
      // A node that has switched to `plain` can still rewrap its keys.
      if let plain = found.responding.first(where: { !$0.status.enabled && $0.status.oldKeys == 0 }) {
        throw .usage(
          "\(plain.status.node) does not encrypt its data",
          next: "Set encryption-key-file in its config.yaml and restart it, or name the other nodes.")
      }
      var rotated: [EncryptionStatus] = []
      for node in found.responding { rotated.append(try node.client.rotate(node.status.node)) }
      if wait {
        for (index, node) in found.responding.enumerated() {
          rotated[index] = try node.client.wait(from: rotated[index])
        }
      }
      EncryptionStatus.print(rotated, asJSON: json)
    }
  }
}

/// The key IDs in the `keys` files of a node's lanes, which are readable without a master key. Empty if not encrypted.
struct NodeKeys: Codable, Equatable {
  struct Key: Codable, Equatable {
    var id: String
    /// The master key that wraps this data key.
    var master: String
  }

  var node: String
  /// The data keys of each lane, oldest first. Lane 0's come last.
  var keys: [Key] = []
  /// Whether new data is written unencrypted.
  var plain = false

  init(_ node: String, _ directory: ClusterDirectory) throws(CommandError) {
    self.node = node
    for index in (0..<LaneID.countMax).reversed() {
      try read(LaneDirectories.path(of: LaneID(index: index), in: directory.data(of: node)) + "/keys")
    }
  }

  private mutating func read(_ path: String) throws(CommandError) {
    guard FileManager.default.fileExists(atPath: path) else { return }
    guard let bytes = FileManager.default.contents(atPath: path) else {
      throw .usage("cannot read \(path)", next: "Run the command as the user who runs the node.")
    }
    do throws(DecodeError) {
      let table = try KeyTable(decoding: Array(bytes))
      keys += table.keys.map { Key(id: keyName($0.id), master: keyName($0.master)) }
      plain = plain || table.isPlain
    } catch {
      throw .failed("cannot read \(path): \(error.message)", next: "Restore the file from a copy of the directory.")
    }
  }

  var text: String {
    guard let last = keys.last else { return "\(node)  not encrypted" }
    let masters = Set(keys.map(\.master)).sorted().joined(separator: ", ")
    let now = plain ? "writing unencrypted" : "writing with data key \(last.id)"
    return "\(node)  \(now)  (\(Pretty.count(keys.count, "data key")), wrapped by master key \(masters))"
  }
}
