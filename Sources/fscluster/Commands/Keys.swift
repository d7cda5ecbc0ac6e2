import ArgumentParser
import FSPrimitives
import FSRing
import FSSealing
import Foundation

/// `fscluster keys`: manages the encryption keys of local nodes.
struct Keys: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "List or rotate the keys that encrypt nodes' data.", subcommands: [List.self, Rotate.self])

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

  /// `fscluster keys rotate [NODE…]`
  struct Rotate: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make running local nodes reload their master keys and switch to a new data key.",
      discussion: """
        Each node rereads its encryption-key-file (SIGHUP), wraps its data keys with the first master key in that \
        file, and encrypts new writes with a new data key. Reads and writes continue during the rotation. Existing \
        data stays encrypted with the old data keys, which the node retains.
        """)

    @Argument(help: "The nodes (default: all in the directory).") var nodes: [String] = []
    @OptionGroup var local: LocalOptions

    func run() throws(CommandError) {
      let directory = try ClusterDirectory.named(local.directory)
      let named = try directory.nodes(nodes)
      for node in named { try Self.check(node, directory) }
      var rotated: [NodeKeys] = []
      for node in named { rotated.append(try Self.rotate(node, directory)) }
      local.print(rotated) { "keys rotated: \($0.text)" }
    }

    private static func check(_ node: String, _ directory: ClusterDirectory) throws(CommandError) {
      guard try !NodeKeys(node, directory).keys.isEmpty else {
        throw .usage(
          "\(node) does not encrypt its data",
          next: "Set encryption-key-file in \(directory.inside(node, "config.yaml")) and restart it.")
      }
      guard directory.process(of: node).running() != nil else {
        throw .usage(
          "\(node) is not running", next: "Start it. A node also loads its master keys at startup.")
      }
    }

    private static let secondsMax = 10.0

    private static func rotate(_ node: String, _ directory: ClusterDirectory) throws(CommandError) -> NodeKeys {
      let before = try NodeKeys(node, directory)
      let process = directory.process(of: node)
      guard let pid = process.running(), kill(pid, SIGHUP) == 0 else {
        throw .failed(
          "cannot signal \(node): \(String(cString: strerror(errno)))",
          next: "Run the command as the user who started the node, or as root.")
      }
      let end = Monotonic.now() + secondsMax
      while Monotonic.now() < end {
        usleep(20_000)
        let now = try NodeKeys(node, directory)
        guard now != before else { continue }
        // The node syncs the directory too, but may not have done so yet, and the operator may discard the old master
        // key as soon as this command returns.
        do throws(SystemError) { try FileSystem.synchronizeDirectory(directory.data(of: node)) } catch {
          throw .failed("the keys of \(node) may not be durable: \(error)", next: "Keep both master keys.")
        }
        return now
      }
      throw .failed(
        (["\(node) did not rotate its keys within \(Int(secondsMax)) s"] + process.lastLines(2)).joined(
          separator: "\n"),
        next: "See its log: \(process.log).")
    }
  }
}

/// The key IDs in a node's `keys` file, which are readable without a master key. Empty if not encrypted.
struct NodeKeys: Codable, Equatable {
  struct Key: Codable, Equatable {
    var id: String
    /// The master key that wraps this data key.
    var master: String
  }

  var node: String
  /// The data keys, oldest first.
  var keys: [Key] = []
  /// Whether new data is written unencrypted.
  var plain = false

  init(_ node: String, _ directory: ClusterDirectory) throws(CommandError) {
    self.node = node
    let path = directory.data(of: node) + "/keys"
    guard FileManager.default.fileExists(atPath: path) else { return }
    guard let bytes = FileManager.default.contents(atPath: path) else {
      throw .usage("cannot read \(path)", next: "Run the command as the user who runs the node.")
    }
    do throws(DecodeError) {
      let table = try KeyTable(decoding: Array(bytes))
      keys = table.keys.map { Key(id: keyName($0.id), master: keyName($0.master)) }
      plain = table.isPlain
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
