import FSEncoding
import FSSQLCatalog
import FSSQLTypes

/// What a client has asked for when it connected.
package struct StartupRequest: Sendable {
  package var user = ""
  package var database: String?
  /// Set by `replication=database`.
  package var isForReplication = false
  /// The initial values of settings.
  package var parameters: [(String, String)] = []
  /// The node's values, over which those of the database, the role and the client take precedence.
  package var nodeDefaults: [(String, String)] = []
}

/// Identifies a session in a cancel request.
package struct CancelKey: Hashable, Sendable {
  package let processID: Int32
  package let secret: UInt32

  package init(processID: Int32, secret: UInt32) { (self.processID, self.secret) = (processID, secret) }
}

/// Reads a connection's messages up to the password.
package struct Handshake {
  package enum Event {
    /// The caller accepts the client, or calls `requestPassword` or `requestScram`.
    case started(StartupRequest)
    case password([UInt8], StartupRequest)
    /// The client's first or final message of SCRAM. The caller answers with `continueScram` or `finishScram`.
    case scram([UInt8], StartupRequest)
    case cancel(CancelKey)
  }

  /// The bytes that have been received but not read. They belong to the session once the client is accepted.
  package private(set) var input: [UInt8] = []
  /// The messages to send.
  package var output = MessageWriter()
  private var request: StartupRequest?
  private var expected = Expected.password
  /// The server's offer, and after the first message of SCRAM the client's choice.
  package private(set) var binding = ScramExchange.Binding.notOffered

  private enum Expected { case password, scramFirst, scramFinal }

  private static let messageBytesMax = 10_000
  private static let cancelCode: UInt32 = 80_877_102
  private static let encryptionCodes: [UInt32] = [80_877_103, 80_877_104]

  package init() {}

  package mutating func receive(_ bytes: [UInt8]) { input += bytes }

  /// Returns nil if more input is needed. After an error, the connection must be closed.
  package mutating func nextEvent() throws -> Event? {
    // The startup message has no type byte.
    let start = request == nil ? 0 : 1
    guard input.count >= start + 4 else { return nil }
    let length = Int(input.withUnsafeBytes { $0.bigEndian(start, as: UInt32.self) })
    guard (4...Self.messageBytesMax).contains(length), request == nil || input[0] == UInt8(ascii: "p") else {
      throw MessageReader.malformed
    }
    guard input.count >= start + length else { return nil }
    let body = Array(input[(start + 4)..<(start + length)])
    input.removeFirst(start + length)
    return try body.withUnsafeBytes { try event(in: $0) }
  }

  private mutating func event(in body: UnsafeRawBufferPointer) throws -> Event? {
    var reader = MessageReader(body)
    if let request {
      guard expected != .password else { return .password(try reader.terminated(), request) }
      guard expected == .scramFirst else { return .scram(Array(body), request) }
      switch try reader.string() {
      case ScramExchange.mechanism: if binding != .notOffered { binding = .declined }
      case ScramExchange.boundMechanism where binding != .notOffered: break
      default: throw SQLError(.protocolViolation, "client selected an invalid SASL authentication mechanism")
      }
      return .scram(Array(try reader.bytes(Int(reader.number(Int32.self)))), request)
    }
    let code = try reader.number(UInt32.self)
    if code == Self.cancelCode {
      return .cancel(CancelKey(processID: try reader.number(), secret: try reader.number()))
    }
    guard !Self.encryptionCodes.contains(code) else {
      // The connection is already encrypted, or the node runs without TLS.
      guard input.isEmpty else { throw MessageReader.malformed }
      output.bytes.append(UInt8(ascii: "N"))
      return nil
    }
    guard code >> 16 == 3 else {
      throw SQLError(
        .featureNotSupported, "unsupported frontend protocol \(code >> 16).\(code & 0xFFFF): server supports 3.0")
    }
    let started = try readParameters(&reader, minorVersion: code & 0xFFFF)
    request = started
    return .started(started)
  }

  private mutating func readParameters(_ reader: inout MessageReader, minorVersion: UInt32) throws -> StartupRequest {
    var (request, extensions) = (StartupRequest(), [String]())
    while case let name = try reader.string(), !name.isEmpty {
      let value = try reader.string()
      switch name {
      case "user": request.user = value
      case "database": request.database = value.isEmpty ? nil : value
      case "options": request.parameters += try Self.settings(inOptions: value)
      case "replication":
        request.isForReplication = value == "database"
        guard request.isForReplication || TextFormat.boolean(value) == false else {
          throw SQLError.unsupported("physical replication", hint: "Connect with replication=database.")
        }
      default: if name.hasPrefix("_pq_.") { extensions.append(name) } else { request.parameters.append((name, value)) }
      }
    }
    guard !request.user.isEmpty else {
      throw SQLError(.invalidAuthorization, "no user name specified in startup packet")
    }
    guard minorVersion > 0 || !extensions.isEmpty else { return request }
    output.message("v") { out in
      out.appendBigEndian(UInt32(3 << 16))
      out.appendBigEndian(UInt32(extensions.count))
      for name in extensions { out.append(terminated: name) }
    }
    return request
  }

  /// Parses `-c name=value` and `--name=value`. A backslash escapes a space.
  private static func settings(inOptions text: String) throws -> [(String, String)] {
    var (words, isEscaped) = ([""], false)
    for character in text {
      if !isEscaped, character == " " {
        words.append("")
      } else if isEscaped || character != "\\" {
        words[words.count - 1].append(character)
      }
      isEscaped = !isEscaped && character == "\\"
    }
    return try words.filter { !$0.isEmpty && $0 != "-c" }.map { word in
      let parts = word.dropFirst(word.hasPrefix("--") || word.hasPrefix("-c") ? 2 : 0).split(
        separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      guard parts.count == 2 else {
        throw SQLError(.syntaxError, "invalid command-line argument for server process: \(word)")
      }
      return (String(parts[0].map { $0 == "-" ? "_" : $0 }), String(parts[1]))
    }
  }

  /// Asks for the password in clear text, which TLS protects.
  package mutating func requestPassword() { output.message("R") { $0.appendBigEndian(Int32(3)) } }

  /// With the hash of the server's certificate, it also offers channel binding.
  package mutating func requestScram(certificateHash: [UInt8]?) {
    expected = .scramFirst
    var mechanisms: [UInt8] = []
    if let certificateHash {
      binding = .serverEndPoint(certificateHash)
      mechanisms.append(terminated: ScramExchange.boundMechanism)
    }
    mechanisms.append(terminated: ScramExchange.mechanism)
    send(10, mechanisms + [0])
  }

  package mutating func continueScram(_ challenge: [UInt8]) {
    expected = .scramFinal
    send(11, challenge)
  }

  package mutating func finishScram(_ signature: [UInt8]) { send(12, signature) }

  private mutating func send(_ code: Int32, _ data: [UInt8]) {
    output.message("R") { out in
      out.appendBigEndian(code)
      out += data
    }
  }
}
