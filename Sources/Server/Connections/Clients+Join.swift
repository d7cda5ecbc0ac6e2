import Node
import Primitives
import Ring
import Transport

import struct Tables.JoinRecord

// `/v1/join`: all that a token for joining may ask for (Docs/API.md, section 8; Docs/Decisions/0030). Whether the token is used, and by
// whom, is the node's to say; here is what needs files, the wall clock and OpenSSL.

extension Clients {
  /// Nothing's safety rests on wall clocks, but tokens and certificates expire by them.
  private static let clockSkewSecondsMax: UInt64 = 60
  /// Nodes without a name get the next number: there has to be one.
  private static let nameMax = NodeID(9999)

  /// False when the request is not one of a joining node: then `refusal` stands.
  @inline(never)
  func serveJoin(
    _ refusal: Problem, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) -> Bool {
    let (head, target) = (RequestHead(view), Target(view.path))
    guard let token = authenticator.joinToken(refusal, connection.remembered), !CallFraming.isCall(view),
      (2...3).contains(target.count), target[0].equals("v1"), target[1].equals("join")
    else { return false }
    do throws(Problem) {
      if let problem = Router.checkHeaders(head) ?? Router.refusesOrder(head, target) { throw problem }
      guard head.idempotencyKey == nil, head.read == nil else {
        throw Problem(
          .invalidArgument, "`idempotency-key` and `fs-read` are for rows. Each step of joining may be repeated.")
      }
      func submit(_ step: JoinStep) {
        self.submit(.join(token: token.serial, step), head, view.startedAt, handle, connection, session)
      }
      switch (head.method, target.count == 3 ? target[2].text : "") {
      case (.post, ""): submit(try enrolment(head.body, host: token.joinHost))
      case (.get, ""), (.head, ""): answer(describe(try standing(token)), to: handle, session)
      case (.post, "certificate"): answer(try certify(try standing(token, proof: head.body)), to: handle, session)
      case (.post, "member"):
        // A change for a node that does not run would stand in the way of all others.
        guard try standing(token, proof: head.body).isHeard else {
          throw Problem(.conflict, "The node is not heard: start it, and see that the others reach it.")
        }
        submit(.enter)
      case (.post, "jobs"):
        _ = try standing(token, proof: head.body)
        self.submit(.listJobs(.running), head, view.startedAt, handle, connection, session)
      default: return false
      }
    } catch { answer(error, to: handle, session) }
    return true
  }

  /// What would make a later step fail is refused here, while the token is still good.
  private func enrolment(_ body: UnsafeRawBufferPointer, host allowed: String?) throws(Problem) -> JoinStep {
    let fields = try FlatObject(body, names: ["name", "address", "incarnation", "public_key", "version", "time"])
    func field<T>(_ name: String, _ meaning: String, _ read: (String) -> T?) throws(Problem) -> T {
      guard let text = fields[name], text.utf8.count <= JoinRecord.textBytesMax, let value = read(text) else {
        throw Problem(.invalidArgument, "`\(name)` is \(meaning).")
      }
      return value
    }
    try checkFit(
      version: try field("version", "that of the node's programs") { $0 },
      time: try field("time", "that of the node's clock, in seconds since 1970") { UInt64($0) })
    let name =
      fields["name"] == nil
      ? nil
      : try field("name", "one of n1 to \(Self.nameMax)") { NodeID(name: $0).flatMap { $0 <= Self.nameMax ? $0 : nil } }
    let (address, host) = try field("address", "where the others reach the node: HOST:PORT") { text in
      Self.host(of: text).map { (text, $0) }
    }
    try checkHost(host, of: address, allowed: allowed)
    let step = JoinStep.enrol(
      name: name,
      incarnation: try field("incarnation", "that of the node's data: 16 hexadecimal digits") {
        Incarnation(digits: $0)
      },
      address: address,
      publicKey: try field("public_key", "of P-256, as DER in base64url") { KeyPair.isPublicKey($0) ? $0 : nil })
    _ = try nodesAuthority()
    return step
  }

  /// Clients take whoever has a certificate of a host for the node there. Every node's names the loopback addresses.
  private func checkHost(_ host: String, of address: String, allowed: String?) throws(Problem) {
    if let allowed {
      guard host == allowed.lowercased() else { throw Problem(.forbidden, "The token is for a node at \(allowed).") }
      return
    }
    // The address itself may be this node's, which asks again; otherwise the leader refuses it.
    guard !["127.0.0.1", "::1", "localhost"].contains(host),
      !node.nodeDirectory.addresses.contains(where: { $0.address == address }),
      let other = node.nodeDirectory.addresses.first(where: { Self.host(of: $0.address) == host })
    else { return }
    throw Problem(
      .forbidden, "\(other.node) is at \(host) too: that takes a token of `fscluster token --join --host \(host)`.")
  }

  private func checkFit(version: String, time: UInt64) throws(Problem) {
    guard version == node.settings.version else {
      throw Problem(
        .invalidArgument,
        "The cluster runs version \(node.settings.version) and the node \(version.prefix(32)): install the cluster's there."
      )
    }
    let skew = max(time, wallSeconds) - min(time, wallSeconds)
    guard skew <= Self.clockSkewSecondsMax else {
      throw Problem(
        .invalidArgument,
        "The node's clock is \(skew) s \(time > wallSeconds ? "ahead of" : "behind") that of \(node.settings.me.node): "
          + "set it, since tokens and certificates expire by it.")
    }
  }

  private static func host(of address: String) -> String? {
    guard let colon = address.lastIndex(of: ":"), UInt16(address[colon...].dropFirst()) ?? 0 > 0 else { return nil }
    let (text, isBracketed) = (address[..<colon], address.hasPrefix("[") && address[..<colon].hasSuffix("]"))
    let host = String(isBracketed ? text.dropFirst().dropLast() : text)
    return isHost(host) && host.contains(":") == isBracketed ? host.lowercased() : nil
  }

  /// The incarnation shows that who asks has used the token, and has not only seen it.
  private func standing(_ token: TokenClaims, proof: UnsafeRawBufferPointer? = nil) throws(Problem) -> JoinStanding {
    guard let standing = node.joinStanding(token.serial) else { throw .notEnrolled }
    guard let proof else { return standing }
    let given = try FlatObject(proof, names: ["incarnation"])["incarnation"]
    guard given.flatMap({ Incarnation(digits: $0) }) == standing.record.incarnation else {
      throw Problem(.forbidden, "`incarnation` is the one with which the token was used.")
    }
    return standing
  }

  private func describe(_ standing: JoinStanding) -> Reply {
    var (json, peers) = (JSONObjectWriter(), JSONObjectWriter())
    for (node, address) in node.nodeDirectory.addresses { peers.add(node.description, address) }
    json.add("cluster", node.settings.clusterName)
    json.add("node", standing.record.node.description)
    json.add("address", standing.address)
    json.add("member", standing.member)
    json.add("state", standing.isHeard ? "up" : "down")
    json.add("peers", json: peers.finish())
    return Reply(status: 200, body: json.finish())
  }

  private func certify(_ standing: JoinStanding) throws(Problem) -> Reply {
    let join = standing.record
    guard standing.member == nil else {
      throw Problem(.forbidden, "\(join.node) is a member, and has its certificate.")
    }
    let authority = try nodesAuthority()
    var json = JSONObjectWriter()
    do {
      let certificate = try authority.certifyNode(
        join.publicKey, cluster: node.settings.clusterID, id: join.node,
        hosts: Self.host(of: standing.address).map { [$0] } ?? [])
      json.add("certificate", String(decoding: certificate, as: UTF8.self))
      json.add("clients_authority", String(decoding: try FileSystem.read(authorities + "/clients.pem"), as: UTF8.self))
    } catch { throw Problem(.internalError, "The certificate cannot be made: \(error).") }
    say(.info, "a node that joins gets its certificate", ["peer": "\(join.node)", "token": "\(join.token)"])
    return Reply(status: 200, body: json.finish())
  }

  /// Read when it is needed, so that its key has to be there only while nodes join.
  private func nodesAuthority() throws(Problem) -> CertificateAuthority {
    do throws(TLSRefusal) {
      return try CertificateAuthority(
        certificate: .file(authorities + "/nodes.pem"), key: .file(authorities + "/nodes.key"))
    } catch {
      throw Problem(
        .forbidden,
        "\(node.settings.me.node) cannot sign a certificate (\(error)): join by way of a node that has ca/nodes.key, or bring "
          + "that there for the moment.")
    }
  }
}
