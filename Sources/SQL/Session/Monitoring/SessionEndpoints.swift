import FSSQLTypes

/// The two ends of a client's connection.
package struct SessionEndpoints: Sendable {
  /// The host is a numeric address.
  package typealias Endpoint = (host: String, port: UInt16)
  /// The columns of `pg_stat_ssl`.
  package typealias Encryption = (version: String, cipher: String, bits: Int)

  package let client: Endpoint
  package let server: Endpoint
  /// Nil without TLS.
  package let encryption: Encryption?

  package init(client: Endpoint, server: Endpoint, encryption: Encryption? = nil) {
    self.encryption = encryption
    self.client = client
    self.server = server
  }

  /// Returns a host as an `inet`, without the scope of a link-local address. Any other text gives null.
  package static func address(_ host: String) -> Datum {
    (try? IPAddress(text: Array(host.utf8.prefix { !$0.is("%") }), as: .inet).datum) ?? .null
  }
}
