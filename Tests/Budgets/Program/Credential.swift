import FSPrimitives
import FSTransport

/// The client's identity and both TLS contexts.
struct Credential {
  let server: TLSContext
  let client: TLSContext

  /// Generates new node certificates on each run. Only handshakes use them, so they do not affect the counts.
  init() {
    (server, client) = mustSucceed("certificates are made") { () throws(TLSError) in
      let nodes = try CertificateAuthority(name: "budgets nodes")
      let node = try nodes.issueNode(cluster: Trio.clusterID, id: NodeID(1))
      let authority = PEMSource.text(nodes.credentials.certificate)
      let server = try TLSContext(
        server: TLSContext.ServerSettings(
          certificate: .text(node.certificate), key: .text(node.key), nodeAuthority: authority,
          clientAuthority: .text(Credential.authority)))
      return (server, try TLSContext(client: TLSContext.ClientSettings(nodeAuthority: authority)))
    }
  }

  /// A token in the format of `fscluster token`, valid until 2100. It is fixed because HPACK's cost depends on its
  /// characters. Its signing key was discarded.
  static let compactBearer =
    "Bearer fst3.gK6ZpA_D0qGQj35tXHdyaXRlcg.MEYCIQDY7sVBzeibB-WK2i1yqVcjctthiMpPUZ"
    + "rQcVPjcjvfQgIhAMMpe-dszkK-IHHw7s1Af857qzPbjvNZmv83weh58eTf"

  /// A token with the same claims in JSON.
  static let jsonBearer =
    "Bearer fst1.eyJzdWIiOiJ3cml0ZXIiLCJhdWQiOiI1YTFkN2MwZTliM2Y0MjY4OGQwNGM2ZjFhMmUzN2I5MCIsImV4cCI6NDEw"
    + "MjQ0NDgwMCwianRpIjoiYzNkMmExOTA4ZjdlNmQ1YyJ9.MEYCIQCQ6bOO3vWtMlGMWbM3H5OYpj1tUofoYEoR9hm1Td31ogIhAME"
    + "_byGYVa_R7gUWIWhxbrm2AOuBPkHgSYfXU68QMt0P"

  /// The authorities that signed the tokens.
  static let authority = Array(
    """
    -----BEGIN CERTIFICATE-----
    MIIBezCCASCgAwIBAgIURksaXyuzNi5MZEO+1Y2QUqu4ti0wCgYIKoZIzj0EAwIw
    GjEYMBYGA1UEAwwPYnVkZ2V0cyBjbGllbnRzMCAXDTI2MTEyMjAwMDAwMFoYDzIx
    MjYxMDI5MDAwMDAwWjAaMRgwFgYDVQQDDA9idWRnZXRzIGNsaWVudHMwWTATBgcq
    hkjOPQIBBggqhkjOPQMBBwNCAATtDq/DhMtCuhJcbn30KzW15keF+bXPElp1/Lby
    e2EdpgqbhyEeuHtn2x1N/trj1/4HjgNsmY0RnEX68t+Pe04Ro0IwQDAPBgNVHRMB
    Af8EBTADAQH/MA4GA1UdDwEB/wQEAwIBBjAdBgNVHQ4EFgQU/5lPEDrxpYASnote
    rHXHWTV5abowCgYIKoZIzj0EAwIDSQAwRgIhAJ5QDfCxH6YPTfYazGJytrsx7od5
    WH9nlXcsZmwLmpplAiEA8j/KIp1WmgfhfERsk0pX/I46ul/4dQ0s8t2/SwVgerI=
    -----END CERTIFICATE-----
    -----BEGIN CERTIFICATE-----
    MIIBezCCASGgAwIBAgIUO4YsYKZ7txnvLo/EIhg/OIglmcQwCgYIKoZIzj0EAwIw
    EjEQMA4GA1UEAwwHY29tcGFjdDAgFw0yNjEyMzAwNTIwNTVaGA8yMTI1MDcyNDA1
    MjA1NVowEjEQMA4GA1UEAwwHY29tcGFjdDBZMBMGByqGSM49AgEGCCqGSM49AwEH
    A0IABKLjnKkwTnaStH3WTBv7y+WfwVuhSD9hGA3rMLrErl8HZS0579DXhp7M8jLh
    GSfCnD8Q+Iuf89xS3SwcBTmyvBGjUzBRMB0GA1UdDgQWBBRtSyozTzTb9YvkDzPU
    gCe1zJ1XpjAfBgNVHSMEGDAWgBRtSyozTzTb9YvkDzPUgCe1zJ1XpjAPBgNVHRMB
    Af8EBTADAQH/MAoGCCqGSM49BAMCA0gAMEUCICMrLlk7jo6Zz/7r08A89wJlZRUO
    jRzL5P+YaNbCMe8KAiEA12hrR3eXGL9EN8LfbPDHQaKDtLz1O2NU0t0dXDXl16E=
    -----END CERTIFICATE-----
    """.utf8)
}
