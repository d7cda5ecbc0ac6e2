import ArgumentParser

/// The addresses of a new node. They have the same meaning as the node's settings of the same names.
struct AddressOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp("The new node's address (default: first node's host, next free port).", valueName: "address"))
  var address: String?
  @Option(
    help: ArgumentHelp("The address to listen on, such as 0.0.0.0:7101 (default: --address).", valueName: "address"))
  var listen: String?
  @Option(
    help: ArgumentHelp("The address that nodes and clients connect to (default: --address).", valueName: "address"))
  var advertise: String?

  /// The address for the node directory and the certificate. Nil if no option is given.
  var advertised: String? { advertise ?? address ?? listen }
  /// The address to listen on. Nil stands for the advertised address.
  var listening: String? { listen ?? address }

  func validate() throws {
    guard let advertised, (try? NodeAddress(advertised))?.isWildcard == true else { return }
    throw ValidationError("Other nodes cannot connect to \(advertised). Pass a reachable HOST:PORT with --advertise.")
  }
}
