import FSAdmin
import FSEncoding
import FSRing
import FSTransport
import FoundationEssentials
import Glibc

/// The directory of `filestored --dev` (Docs/Decisions/0246).
///
///     DIR/dev-password    the password of admin. It is written first, and marks the directory as made for development
///     DIR/cluster/        an ordinary `ClusterDirectory`, which begins with the node n1
///     DIR/env             variables for psql, fscluster and the clients
///
/// Each step can be repeated, so the next start completes an interrupted one.
struct DevelopmentCluster {
  static let node = "n1"
  private static let defaultAddress = "127.0.0.1:7101"

  let path: String

  private var passwordFile: String { path + "/dev-password" }
  private var environmentFile: String { path + "/env" }
  private var clusterPath: String { path + "/cluster" }

  // MARK: Before the start

  /// Creates whatever is missing, and records `pid` as the node's process. `address` is the one to listen on; nil keeps the
  /// previous one.
  func prepare(listeningOn address: NodeAddress?, pid: Int32) throws(CommandError) {
    try checkOwner()
    try checkIsOurs()
    // The developer may have written this file. If it is mounted read-only, it keeps its mode.
    _ = chmod(passwordFile, 0o600)
    if !FileSystem.exists(clusterPath) { try create(listeningOn: address) }
    var directory = try ClusterDirectory(clusterPath)
    let process = directory.process(of: Self.node)
    if let running = process.running() {
      throw .usage(
        "the node in \(path) is already running, with pid \(running)", next: "Use it with: . \(quoted(environmentFile))"
      )
    }
    if let changed = directory.changedAddress(of: Self.node) {
      directory = try directory.settingNode(Self.node, at: changed.description)
    }
    if let address { try listen(on: address, directory) }
    try NodeStarter(directory: directory).checkPort(of: Self.node)
    try write(try environment(directory), to: environmentFile)
    try Files.replace(process.pidFile, with: "\(pid)\n")
  }

  /// Another user who has prepared the directory, as in /tmp, would control the password, the configuration and `env`. A
  /// container's volume often belongs to root.
  private func checkOwner() throws(CommandError) {
    var status = stat()
    guard stat(path, &status) == 0, status.st_uid != 0, status.st_uid != geteuid() else { return }
    throw .usage("\(path) belongs to another user", next: "Choose another directory with --data.")
  }

  /// Protects other directories, above all those of real clusters, whose password of admin must not be replaced.
  private func checkIsOurs() throws(CommandError) {
    let names = ((try? FileSystem.contents(path)) ?? []).filter { $0 != "dev-password.new" }
    guard !names.isEmpty, !names.contains("dev-password") else { return }
    throw .usage(
      "\(path) is not empty, and was not created by `filestored --dev`", next: "Choose another directory with --data.")
  }

  private func create(listeningOn requested: NodeAddress?) throws(CommandError) {
    let address: NodeAddress
    if let requested { address = requested } else { address = try NodeAddress(Self.defaultAddress) }
    if let error = NodeStarter.bindError(address) {
      var failure = NodeStarter.listenError(Self.node, address, error)
      failure.next = "Choose another address, as in `filestored --dev --address 127.0.0.1:7201`."
      throw failure
    }
    if !FileSystem.isDirectory(path) {
      do throws(SystemError) { try FileSystem.makeDirectory(path) } catch {
        throw .usage("cannot create \(path): \(error)", next: "Choose another directory with --data.")
      }
    }
    if !FileSystem.exists(passwordFile) { try write(Hex.encode(Entropy.bytes(12)) + "\n", to: passwordFile) }
    let plan = try ClusterPlan(name: "dev", addresses: [Self.advertised(address)], insecure: false)
    try ClusterMaker(plan: plan, path: clusterPath).make()
    // The node shares its machine and its terminal with the developer.
    try configure([("cores", "1"), ("log", "warning")])
  }

  private func listen(on address: NodeAddress, _ directory: ClusterDirectory) throws(CommandError) {
    let current = try directory.address(of: Self.node)
    guard Self.advertised(address) == current.description else {
      throw .usage(
        "the node in \(path) has the address \(current), not \(Self.advertised(address))",
        next: "Keep that address, choose another directory with --data, or delete this one to start afresh.")
    }
    if try directory.listenAddress(of: Self.node) != address { try configure([("listen", address.description)]) }
  }

  /// Nobody can connect to a wildcard address, so clients are sent to this machine.
  private static func advertised(_ address: NodeAddress) -> String {
    address.isWildcard ? NodeAddress.text("127.0.0.1", address.port) : address.description
  }

  private func configure(_ settings: [(name: String, value: String)]) throws(CommandError) {
    let file = clusterPath + "/\(Self.node)/config.yaml"
    var yaml = try read(file)
    for setting in settings { yaml = NodeConfiguration.setting(setting.name, to: setting.value, in: yaml) }
    try Files.replace(file, with: yaml)
  }

  private func environment(_ directory: ClusterDirectory) throws(CommandError) -> String {
    var addresses: [NodeAddress] = []
    for node in directory.file.nodeNames { addresses.append(try directory.address(of: node)) }
    let password = try password()
    let variables: [(name: String, value: String)] = [
      ("FS_DIRECTORY", directory.path), ("FS_ENDPOINTS", addresses.map { "https://\($0)" }.joined(separator: ",")),
      ("FS_CA", directory.nodeAuthority), ("FS_USER", "admin"), ("FS_PASSWORD", password),
      ("PGHOST", addresses.map { $0.host }.joined(separator: ",")),
      ("PGPORT", addresses.map { String($0.port) }.joined(separator: ",")), ("PGDATABASE", "filestore"),
      ("PGUSER", "admin"), ("PGPASSWORD", password), ("PGSSLMODE", "verify-full"),
      ("PGSSLROOTCERT", directory.nodeAuthority),
    ]
    return variables.map { "export \($0.name)=\(quoted($0.value))\n" }.joined()
  }

  // MARK: After the start

  /// Waits until the node serves, sets the password, and prints how to connect. Does nothing if the process `pid` ends first,
  /// because the node then prints the reason itself.
  func announce(pid: Int32) throws(CommandError) {
    let directory = try ClusterDirectory(clusterPath)
    if directory.file.nodes.count > 1 {
      Console.note("This cluster needs its other nodes too: fscluster start --directory \(quoted(clusterPath))")
    }
    while try !NodeStarter(directory: directory).hasReached(.serving, Self.node) {
      guard NodeProcess.isAlive(pid) else { return }
      usleep(100_000)
    }
    let password = try password()
    let verifier = try PasswordInput.verifier(of: password, salt: Entropy.bytes(16))
    let cluster = try Cluster(directory.clientConfiguration(identity: directory.adminIdentity()))
    try cluster.execute("ALTER ROLE admin PASSWORD '\(verifier)'")
    let address = try directory.address(of: Self.node)
    Console.out(
      """
      FileStore is ready, for development. Its files are in \(path). Stop it with Ctrl+C.

        User:      admin
        Password:  \(password)
        SQL:       psql 'postgresql://admin:\(password)@\(address)/filestore?sslmode=require'
        Console:   https://\(address)/console
        Shell:     . \(quoted(environmentFile))

      """)
  }

  // MARK: Files

  private func password() throws(CommandError) -> String {
    let password = try read(passwordFile).trimmed
    guard !password.isEmpty, password.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) })
    else { throw .usage("\(passwordFile) must contain a password of letters, digits and the characters -._") }
    return password
  }

  private func read(_ file: String) throws(CommandError) -> String {
    do throws(SystemError) { return String(decoding: try FileSystem.read(file), as: UTF8.self) } catch {
      throw .usage("cannot read \(file): \(error)")
    }
  }

  /// Only the owner can read the file.
  private func write(_ text: String, to file: String) throws(CommandError) {
    do throws(SystemError) { try FileSystem.replace(file, with: Array(text.utf8), mode: 0o600) } catch {
      throw .usage("cannot write \(file): \(error)", next: "Choose another directory with --data.")
    }
  }

  /// Returns the text as one word of a POSIX shell.
  private func quoted(_ text: String) -> String {
    let isPlain = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/._-:,".contains($0)) }
    return isPlain ? text : "'" + text.replacing("'", with: #"'\''"#) + "'"
  }
}
