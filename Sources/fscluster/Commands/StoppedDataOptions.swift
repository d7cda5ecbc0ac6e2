import ArgumentParser

/// The options of commands that read the data directory of a stopped node.
struct StoppedDataOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The node's data directory (DIR/n1/data).", valueName: "dir")) var data: String
  @Option(
    help: ArgumentHelp(
      "The master key file for encrypted data (default: from the node's config.yaml).", valueName: "file"))
  var encryptionKeyFile: String?
  @Option(help: ArgumentHelp("The node's raw device (default: from the node's config.yaml).", valueName: "path"))
  var device: String?

  func open() throws(CommandError) -> StoppedData { try StoppedData(data, keyFile: encryptionKeyFile, device: device) }
}
