import ArgumentParser
import FSAdmin

/// `fscluster dev`: the steps of `filestored --dev` that need this program (Docs/Decisions/0246).
struct DevelopmentCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "dev", abstract: "Used by `filestored --dev`.", shouldDisplay: false,
    subcommands: [Prepare.self, Announce.self])

  struct Options: ParsableArguments {
    @Option(help: "The directory of `filestored --dev`.") var directory: String
    @Option(help: "The process that runs the node.") var pid: Int32
  }

  struct Prepare: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create the cluster if necessary, and start `announce` in the background.")

    @OptionGroup var options: Options
    @Option(help: "HOST:PORT to listen on.") var address: String?

    func run() throws(CommandError) {
      var listen: NodeAddress?
      if let address { listen = try NodeAddress(address) }
      try DevelopmentCluster(path: options.directory).prepare(listeningOn: listen, pid: options.pid)
      // As an orphan, the process is reaped by process 1, so it does not remain as a zombie of the node.
      _ = try NodeProcess.spawn(
        "/proc/self/exe", ["fscluster", "dev", "announce", "--directory=\(options.directory)", "--pid=\(options.pid)"],
        nil, nil)
    }
  }

  struct Announce: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Set the password once the node serves, and print it.")

    @OptionGroup var options: Options

    func run() throws(CommandError) { try DevelopmentCluster(path: options.directory).announce(pid: options.pid) }
  }
}
