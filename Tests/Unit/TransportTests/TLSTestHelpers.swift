import FSCOpenSSL
import FSPrimitives

@testable import FSTransport

// OpenSSL settings that FileStore never uses, so that tests can imitate unusual clients.

func setProtocols(_ channel: Channel, _ list: [UInt8]) {
  SSL_set_alpn_protos(channel.session, list, UInt32(list.count))
}

func allowOnlyTLS12(_ channel: Channel) {
  SSL_ctrl(channel.session, SSL_CTRL_SET_MIN_PROTO_VERSION, Int(TLS1_2_VERSION), nil)
  SSL_ctrl(channel.session, SSL_CTRL_SET_MAX_PROTO_VERSION, Int(TLS1_2_VERSION), nil)
}

/// Exchanges bytes between two channels until neither has output.
func exchange(_ client: Channel, _ server: Channel) {
  let fromClient = OutputBuffer()
  let fromServer = OutputBuffer()
  let scratch = OutputBuffer()
  client.start(output: fromClient)
  for _ in 0..<20 {
    let bytes = Array(fromClient.bytes)
    fromClient.removeAll()
    bytes.withUnsafeBytes { _ = server.receive($0, scratch: scratch, output: fromServer) }
    let response = Array(fromServer.bytes)
    fromServer.removeAll()
    response.withUnsafeBytes { _ = client.receive($0, scratch: scratch, output: fromClient) }
    if bytes.isEmpty, response.isEmpty { return }
  }
}
