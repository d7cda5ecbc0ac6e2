import FSAdmin
import FSEncoding
import FSRing
import FSTransport
import FoundationEssentials
import Glibc

/// The files of one of a cluster's two CAs. Each step of a rotation can be repeated after a crash.
///
///     ca/nodes.pem         the trusted certificates; during a rotation, both the old and the new CA
///     ca/nodes.key         the key that signs
///     ca/nodes.next.key    from the start of a rotation until its switch: the new CA's key and certificate
///     ca/nodes.old.pem     during a rotation: the certificate that its last step removes
struct AuthorityFiles {
  enum Kind: String, CaseIterable {
    case nodes, clients

    /// The name in `certs status` and in metrics.
    var label: String { self == .nodes ? "node-ca" : "client-ca" }
  }

  let kind: Kind
  let directory: ClusterDirectory

  init(_ kind: Kind, in directory: ClusterDirectory) {
    self.kind = kind
    self.directory = directory
  }

  var bundle: String { directory.inside("ca/\(kind.rawValue).pem") }
  var key: String { directory.inside("ca/\(kind.rawValue).key") }
  private var next: String { directory.inside("ca/\(kind.rawValue).next.key") }
  private var old: String { directory.inside("ca/\(kind.rawValue).old.pem") }

  var isStaged: Bool { FileSystem.exists(next) }
  var isRotating: Bool { isStaged || FileSystem.exists(old) }

  /// Loads the CA that signs. Throws a usage error if its key is not in the directory.
  func load() throws(CommandError) -> CertificateAuthority {
    do throws(TLSError) { return try CertificateAuthority(certificate: .file(bundle), key: .file(key)) } catch {
      throw .usage(
        "cannot sign with the CA: \(error)",
        next: "Run this command where the CA's key is. For a CA of your own, see `fscluster certs request --help`.")
    }
  }

  /// Throws unless the CA is a self-signed one whose key is here.
  func checkRotatable() throws(CommandError) {
    guard !isRotating, try !load().details.isSelfSigned else { return }
    throw .usage(
      "\(key) belongs to an intermediate CA, which only its issuer can replace",
      next: "Add the new CA to \(kind.rawValue).pem on every node, reissue the certificates, then remove the old CA.")
  }

  /// Creates the next CA, unless a rotation has already begun.
  func stage() throws(CommandError) {
    guard !isRotating else { return }
    // A unique name keeps clients from confusing the two CAs.
    let name = "FileStore \(directory.file.name.prefix(32)) \(kind.rawValue) \(Hex.encode(Entropy.bytes(4)))"
    try changingCertificates {
      let made = try CertificateAuthority(name: name).credentials
      try replaceCertificateFile(next, with: made.key + made.certificate, mode: 0o600)
    }
  }

  /// Records the old CA and adds the staged one to the trusted certificates.
  func trustStaged() throws(CommandError) {
    guard isStaged else { return }
    try changingCertificates {
      if !FileSystem.exists(old) { try replaceCertificateFile(old, with: load().details.pem) }
      let (trusted, staged) = (try Certificate.all(in: .file(bundle)), try Certificate(.file(next)))
      if !trusted.contains(staged) { try replaceCertificateFile(bundle, with: (trusted + [staged]).flatMap(\.pem)) }
    }
  }

  /// Makes the staged CA the one that signs.
  func switchToStaged() throws(CommandError) {
    guard isStaged else { return }
    try changingCertificates {
      try replaceCertificateFile(key, with: KeyPair(.file(next)).privateKey, mode: 0o600)
      try remove(next)
    }
  }

  /// Removes the old CA from the trusted certificates. Any others, such as the operator's own, remain.
  func distrustOld() throws(CommandError) {
    guard isRotating else { return }
    try changingCertificates {
      let retired = try Certificate(.file(old)).publicKey
      let remaining = try Certificate.all(in: .file(bundle)).filter { $0.publicKey != retired }
      try replaceCertificateFile(bundle, with: remaining.flatMap(\.pem))
    }
  }

  func endRotation() throws(CommandError) {
    if isRotating { try changingCertificates { try remove(old) } }
  }

  private func remove(_ path: String) throws(SystemError) {
    try FileSystem.remove(path)
    try FileSystem.synchronizeDirectory(FileSystem.parent(of: path))
  }
}

extension ClusterDirectory {
  /// Issues a new admin certificate and key if the current certificate satisfies the condition. Does nothing if the
  /// directory has no admin certificate or no key of the client CA. Returns the new certificate.
  @discardableResult
  func renewAdmin(if condition: (Certificate, CertificateAuthority) -> Bool) throws(CommandError) -> Certificate? {
    guard let authority = try? AuthorityFiles(.clients, in: self).load(),
      let current = try? Certificate(.file(adminCertificate)), condition(current, authority)
    else { return nil }
    return try changingCertificates {
      let issued = try authority.issueClient(user: "admin", validity: .days(3650))
      try replaceCertificateFile(adminKey, with: issued.key, mode: 0o600)
      try replaceCertificateFile(adminCertificate, with: issued.certificate)
      return try Certificate(.text(issued.certificate))
    }
  }

  /// Runs `body` while no other command changes the directory's certificates.
  func withCertificatesLocked<T>(_ body: () throws(CommandError) -> T) throws(CommandError) -> T {
    let lock = open(inside("ca"), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard lock >= 0 else { throw .usage("cannot open \(inside("ca")): \(String(cString: strerror(errno)))") }
    defer { File.unlockAndClose(lock) }
    guard flock(lock, LOCK_EX | LOCK_NB) == 0 else {
      throw .usage("another `fscluster certs` command is changing \(path)", next: "Wait until it has finished.")
    }
    return try body()
  }
}

/// Replaces a file atomically. It gets the owner and permissions of `model`, by default of the file that it replaces, so
/// that a node can still read it after root has run the command. `mode` applies if there is no such file.
func replaceCertificateFile(
  _ path: String, with bytes: [UInt8], mode: UInt32 = 0o644, like model: String? = nil
) throws {
  var previous = stat()
  let exists = stat(model ?? path, &previous) == 0
  let temporary = path + ".staging"
  // The folder may belong to the node's user, so root must not follow a symbolic link that it finds there.
  _ = unlink(temporary)
  let file = try FSRing.File(temporary, [.write, .create, .exclusive])
  try bytes.withUnsafeBytes { try file.write($0, at: 0) }
  // Only root may give a file away. Other users keep it.
  if exists { _ = fchown(file.descriptor, previous.st_uid, previous.st_gid) }
  guard fchmod(file.descriptor, exists ? previous.st_mode & 0o777 : mode) == 0 else {
    throw SystemError("chmod", temporary)
  }
  guard fsync(file.descriptor) == 0 else { throw SystemError("fsync", temporary) }
  try FileSystem.rename(temporary, to: path)
  try FileSystem.synchronizeDirectory(FileSystem.parent(of: path))
}

/// Converts the errors of file and certificate operations.
func changingCertificates<T>(_ body: () throws -> T) throws(CommandError) -> T {
  do { return try body() } catch {
    throw error as? CommandError ?? .failed("\(error)", next: "Fix the cause and run the command again.")
  }
}

/// The current time in seconds since 1970, as in certificates.
var secondsSince1970: UInt64 { UInt64(Date().timeIntervalSince1970) }
