import ArgumentParser
import FSAdmin
import FSRing
import FoundationEssentials

/// The settings of a new node that it cannot inherit. They have the same meaning as in its `config.yaml`.
struct NewNodeOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The new node's failure zone.", valueName: "name")) var zone: String?
  @Option(help: ArgumentHelp("The new node's datacenter.", valueName: "name")) var datacenter: String?
  @Option(
    help: ArgumentHelp("The master key that encrypts the new node's data.", valueName: "file"), completion: .file())
  var encryptionKeyFile: String?
  @Flag(help: "Join an encrypted cluster without encrypting the new node's data.") var allowPlaintext = false

  func validate() throws {
    for (option, label) in [("--zone", zone), ("--datacenter", datacenter)] {
      guard let label else { continue }
      let isValid = label.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
      guard isValid, (1...63).contains(label.count) else {
        throw ValidationError("\(option) must be 1 to 63 letters, digits or hyphens.")
      }
    }
    guard let encryptionKeyFile else { return }
    if allowPlaintext { throw ValidationError("Use either --encryption-key-file or --allow-plaintext.") }
    guard FileSystem.exists(encryptionKeyFile) else {
      throw ValidationError(
        "\(encryptionKeyFile) does not exist. Create it with `(umask 077; openssl rand -hex 32 > FILE)`.")
    }
  }

  /// The lines for `config.yaml`.
  var settings: [(name: String, value: String)] {
    let given: [(String, String?)] = [
      ("zone", zone), ("datacenter", datacenter),
      ("encryption-key-file", encryptionKeyFile.map { URL(fileURLWithPath: $0).path }),
      ("allow-plaintext", allowPlaintext ? "on" : nil),
    ]
    return given.compactMap { name, value in value.map { (name, $0) } }
  }

  /// Writes the settings into the node's `config.yaml`. If that changes the file, stops the process of an earlier attempt.
  func apply(to node: String, in directory: ClusterDirectory) throws(CommandError) {
    guard !settings.isEmpty else { return }
    let file = directory.inside(node, "config.yaml")
    guard let yaml = try? String(contentsOfFile: file, encoding: .utf8) else { throw .failed("cannot read \(file)") }
    let changed = settings.reduce(yaml) { NodeConfiguration.setting($1.name, to: $1.value, in: $0) }
    guard changed != yaml else { return }
    // The process is stopped first, so that an interrupted command cannot leave it running with the old settings.
    if directory.process(of: node).running() != nil {
      _ = try NodeStopper(directory: directory, force: false).stop([node])
    }
    do throws(SystemError) { try FileSystem.replace(file, with: Array(changed.utf8), mode: 0o644) } catch {
      throw .failed("cannot update \(file): \(error)", next: "Fix the cause and retry.")
    }
  }
}
