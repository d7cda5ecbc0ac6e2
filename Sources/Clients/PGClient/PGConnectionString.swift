import FSCLibpq

/// The options of a connection, by libpq's keywords. Its description has no passwords.
package struct PGConnectionString: Sendable, CustomStringConvertible {
  private struct Option {
    let keyword: String
    var value: String?
    /// Nil unless libpq would take a missing value from the environment.
    let builtInValue: String?
  }

  /// All options that libpq knows.
  private var options: [Option] = []

  private static let secrets = ["password", "sslpassword"]
  private static let files = ["passfile", "sslcert", "sslkey", "sslrootcert", "sslcrl", "sslcrldir"]
  /// The other options that a confined string may have.
  private static let harmless = [
    "host", "hostaddr", "port", "dbname", "user", "channel_binding", "connect_timeout", "client_encoding", "options",
    "application_name", "fallback_application_name", "keepalives", "keepalives_idle", "keepalives_interval",
    "keepalives_count", "tcp_user_timeout", "sslmode", "sslcompression", "sslsni", "ssl_min_protocol_version",
    "ssl_max_protocol_version", "replication", "target_session_attrs",
  ]
  /// An empty path would mean a file in the home directory.
  private static let missingFile = "/dev/null/none"
  private static let systemCertificates = "/etc/ssl/certs/ca-certificates.crt"

  /// Parses `keyword=value …` or a `postgresql://` URI. Throws 42601.
  package init(_ text: String) throws(PGError) {
    // The message of libpq would quote the text.
    guard let parsed = PQconninfoParse(text, nil) else {
      throw PGError(
        code: "42601", "invalid connection string syntax",
        hint: "Write 'host=… dbname=… user=… password=…' with libpq's keywords, or a postgresql:// URI.")
    }
    defer { PQconninfoFree(parsed) }
    var next = parsed
    while let keyword = next.pointee.keyword {
      let option: PQconninfoOption = next.pointee
      let compiled: String = option.compiled.map { String(cString: $0) } ?? ""
      options.append(
        Option(
          keyword: String(cString: keyword), value: option.val.map { String(cString: $0) },
          builtInValue: option.envvar == nil ? nil : compiled))
      next += 1
    }
    // A password with an unescaped `@` or `/` in a URI ends up in these options, which messages show.
    let isURI = text.hasPrefix("postgres")
    guard !isURI || !["host", "port", "dbname"].contains(where: { self[$0]?.contains("@") == true }) else {
      throw PGError(code: "42601", "invalid connection string syntax", hint: "Percent-encode the password in a URI.")
    }
  }

  /// The keyword must be one of libpq's.
  package subscript(keyword: String) -> String? {
    get { options.first { $0.keyword == keyword }?.value }
    set {
      guard let position = options.firstIndex(where: { $0.keyword == keyword }) else {
        preconditionFailure("libpq has the option \(keyword)")
      }
      options[position].value = newValue
    }
  }

  package var textWithPasswords: String { text(omitting: []) }
  package var description: String { text(omitting: Self.secrets) }

  private func text(omitting omitted: [String]) -> String {
    var parts: [String] = []
    for option in options where !omitted.contains(option.keyword) {
      guard let value = option.value else { continue }
      var escaped = String.UnicodeScalarView()
      for scalar in value.unicodeScalars {
        if scalar == "'" || scalar == "\\" { escaped.append("\\") }
        escaped.append(scalar)
      }
      let isPlain = !value.isEmpty && value.utf8.allSatisfy { $0 > 32 && $0 < 127 }
      parts.append(isPlain ? "\(option.keyword)=\(String(escaped))" : "\(option.keyword)='\(String(escaped))'")
    }
    return parts.joined(separator: " ")
  }

  /// Returns options with which libpq takes nothing from the environment or the home directory, opens no local socket, and reads
  /// only files directly in `directory`. `sslrootcert=system` means the system's authorities. Throws 42501 or 22023.
  package func confined(toFilesIn directory: String?) throws(PGError) -> PGConnectionString {
    var result = self
    for option in options {
      let keyword = option.keyword
      if Self.files.contains(keyword) {
        result[keyword] = try path(for: keyword, in: directory)
      } else if keyword == "gssencmode", option.value != "require" {
        result[keyword] = "disable"
      } else if option.value == nil {
        // An empty service would be looked up.
        if keyword != "service" { result[keyword] = option.builtInValue }
      } else if !Self.harmless.contains(keyword), !Self.secrets.contains(keyword) {
        throw PGError(code: "42501", "the connection option \"\(keyword)\" is not allowed")
      }
    }
    let hosts = (self["host"] ?? self["hostaddr"] ?? "").utf8.split(separator: 44, omittingEmptySubsequences: false)
    guard hosts.allSatisfy({ host in host.first.map { !"/@".utf8.contains($0) } ?? false }),
      self["user"]?.isEmpty == false
    else {
      throw PGError(code: "22023", "the connection string must name a user, and a host that is reached through TCP")
    }
    if self["sslrootcert"] == "system" {
      guard self["sslmode"] ?? "verify-full" == "verify-full" else {
        throw PGError(code: "22023", "sslrootcert=system requires sslmode=verify-full")
      }
      result["sslmode"] = "verify-full"
    }
    return result
  }

  private func path(for keyword: String, in directory: String?) throws(PGError) -> String {
    guard let name = self[keyword], !name.isEmpty else { return Self.missingFile }
    if keyword == "sslrootcert", name == "system" { return Self.systemCertificates }
    // With a colon, libpq would load an engine of OpenSSL.
    guard let directory, name.utf8.first != UInt8(ascii: "."), !name.utf8.contains(where: "/:".utf8.contains) else {
      throw PGError(
        code: "42501", "the connection option \"\(keyword)\" may not read this file",
        hint: "Put the file into the directory `subscription-files` of every node, and give only its name.")
    }
    return directory + "/" + name
  }
}
