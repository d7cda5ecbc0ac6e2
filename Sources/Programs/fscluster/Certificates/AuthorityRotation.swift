import FSAdmin
import FSTransport

/// Replaces a cluster's CAs in three steps, between which the operator updates the clients.
///
///     none ── begin ─► overlapping ── switch ─► switched ── finish ─► none
///
/// **Invariants.** No certificate is issued by the new CA until every node trusts that CA, and the old CA is not removed
/// until every node has a certificate from the new one. Each step therefore first repeats the previous one. The phase is
/// derived from the files (`AuthorityFiles`), so an interrupted step is resumed by running it again.
struct AuthorityRotation {
  enum Phase: String, Encodable {
    /// Both CAs are trusted, and the old one signs.
    case overlapping
    /// Both CAs are trusted, and the new one signs.
    case switched

    /// Returns nil if no rotation is in progress.
    init?(of directory: ClusterDirectory) {
      let all = AuthorityFiles.Kind.allCases.map { AuthorityFiles($0, in: directory) }
      guard all.contains(where: \.isRotating) else { return nil }
      self = all.contains(where: \.isStaged) ? .overlapping : .switched
    }
  }

  let directory: ClusterDirectory
  /// Lists the nodes to update, with the credentials that the directory has at that time.
  let findNodes: () throws(CommandError) -> [CertificateInventory.Node]

  private var authorities: [AuthorityFiles] { AuthorityFiles.Kind.allCases.map { AuthorityFiles($0, in: directory) } }

  /// Creates the new CAs and makes every node trust them.
  func begin(_ kinds: [AuthorityFiles.Kind]) throws(CommandError) -> [CertificateInstaller.Outcome] {
    guard Phase(of: directory) != .switched else {
      throw .usage("a rotation is in progress, and the new CA already signs", next: Self.instruction(after: .switched))
    }
    let chosen = authorities.filter { kinds.contains($0.kind) }
    for authority in chosen { try authority.checkRotatable() }
    let nodes = try findNodes()
    for authority in chosen { try authority.stage() }
    return try distributeStaged(to: nodes)
  }

  /// Makes the new CAs sign, and reissues the certificates of the nodes and of the admin.
  func switchOver(validity: CertificateAuthority.Validity) throws(CommandError) -> [CertificateInstaller.Outcome] {
    guard let phase = Phase(of: directory) else { throw Self.notStarted }
    if phase == .overlapping {
      _ = try distributeStaged(to: findNodes())
      for authority in authorities { try authority.switchToStaged() }
    }
    try directory.renewAdmin { admin, authority in !authority.hasIssued(admin) }
    let isNodeRotation = AuthorityFiles(.nodes, in: directory).isRotating
    return try install(
      on: findNodes(),
      reissue: isNodeRotation ? CertificateInstaller.Reissue(validity: validity, keepsCurrent: true) : nil)
  }

  /// Removes the old CAs.
  func finish(validity: CertificateAuthority.Validity) throws(CommandError) -> [CertificateInstaller.Outcome] {
    guard let phase = Phase(of: directory) else { throw Self.notStarted }
    guard phase == .switched else {
      throw .usage("the old CA still signs", next: Self.instruction(after: .overlapping))
    }
    _ = try switchOver(validity: validity)
    let nodes = try findNodes()
    for authority in authorities { try authority.distrustOld() }
    let outcomes = try install(on: nodes, reissue: nil)
    for authority in authorities { try authority.endRotation() }
    return outcomes
  }

  private func distributeStaged(
    to nodes: [CertificateInventory.Node]
  ) throws(CommandError) -> [CertificateInstaller.Outcome] {
    for authority in authorities { try authority.trustStaged() }
    return try install(on: nodes, reissue: nil)
  }

  /// Updates every node that can be reached, and throws if there is one that cannot.
  private func install(
    on nodes: [CertificateInventory.Node], reissue: CertificateInstaller.Reissue?
  ) throws(CommandError) -> [CertificateInstaller.Outcome] {
    let installer = try CertificateInstaller(directory, reissue: reissue, installsAuthorities: true)
    let outcomes = nodes.map { installer.install(on: $0) }
    let failed = outcomes.filter { $0.state == .failed }
    guard failed.isEmpty else {
      for outcome in failed { Console.note(outcome.text) }
      throw .failed(
        "this step of the rotation is incomplete on \(failed.map(\.name).joined(separator: ", "))",
        next: "Fix the cause and run the same command again. To continue without a node, add --skip NODE.")
    }
    return outcomes
  }

  private static let notStarted = CommandError.usage(
    "no CA rotation is in progress", next: "Start one with `fscluster certs rotate-ca`.")

  /// Returns what the operator must do next.
  static func instruction(after phase: Phase) -> String {
    switch phase {
    case .overlapping:
      "Give ca/nodes.pem to every client and proxy, then run `fscluster certs rotate-ca --switch`."
    case .switched:
      "If the client CA is rotated, give every client a new token or certificate. "
        + "Then run `fscluster certs rotate-ca --finish`."
    }
  }
}
