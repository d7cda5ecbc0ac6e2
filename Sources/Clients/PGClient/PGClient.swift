// PGClient: a client of PostgreSQL's protocol on top of libpq, for subscriptions and `fscluster migrate`.
//
// - `PGConnectionString` parses and prints connection strings, and can cut them off from the process's files and environment.
// - `PGConnection` runs statements, COPY and replication streams. Its calls block the thread, and can be interrupted.
//
// # Invariants
//
// 1. No error contains a password, or text of a connection string that could not be parsed.
// 2. A connection's `check` is never called from within libpq, so it may move a fiber to another thread.

/// An error of the server or of the connection.
package struct PGError: Error, CustomStringConvertible {
  /// The SQLSTATE. It is 08001 for any failure to connect or to log in, and 08006 for a lost connection.
  package var code: String
  package var message: String
  package var detail: String?
  package var hint: String?

  package init(code: String, _ message: String, detail: String? = nil, hint: String? = nil) {
    self.code = code
    self.message = message
    self.detail = detail
    self.hint = hint
  }

  /// Whether the server could not be reached, or is starting or stopping.
  package var isConnectionFailure: Bool { code.hasPrefix("0800") || code.hasPrefix("57P0") }

  package var description: String { message + (detail.map { " (\($0))" } ?? "") }
}

/// Quotes text for a server with `standard_conforming_strings` on, and for replication commands.
package enum PGQuoting {
  package static func identifier(_ name: String) -> String { quote(name, with: "\"") }
  package static func literal(_ text: String) -> String { quote(text, with: "'") }

  private static func quote(_ text: String, with mark: Unicode.Scalar) -> String {
    var out = String.UnicodeScalarView([mark])
    for scalar in text.unicodeScalars {
      if scalar == mark { out.append(mark) }
      out.append(scalar)
    }
    out.append(mark)
    return String(out)
  }
}
