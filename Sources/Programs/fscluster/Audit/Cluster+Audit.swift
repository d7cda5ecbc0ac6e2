import FSAdmin
import FSEncoding
import FSRing
import FoundationEssentials

/// The result of verifying the audit log.
struct AuditVerification: Encodable, Equatable {
  /// Whether the cluster is writing records.
  var enabled: Bool
  /// The last record of the part that is intact.
  var verified: AuditCheckpoint
  var tampering: AuditTampering?
  var start: AuditStart?
}

/// `GET /v1/audit`
struct AuditPage: Decodable {
  var enabled: Bool
  var head: AuditCheckpoint
  /// The last record that was pruned. Release 1.0.0 does not send it.
  var pruned: AuditCheckpoint?
  var records: [AuditEntry]
  var next: UInt64?
}

extension Cluster {
  private static let auditPageRecords = 1000

  /// Calls `body` with each page of the audit log, oldest first, until it returns false. Returns the last page.
  @discardableResult func readAuditLog(_ body: (AuditPage) -> Bool) throws(CommandError) -> AuditPage {
    var after: UInt64 = 0
    while true {
      let page = try decode(AuditPage.self, "/v1/audit?after=\(after)&limit=\(Self.auditPageRecords)")
      guard body(page), let next = page.next else { return page }
      guard next > after else { throw .failed("the audit log does not advance after record \(after)") }
      after = next
    }
  }

  /// Reads the whole audit log, and computes its hashes on this machine.
  func verifyAuditLog(against checkpoint: AuditCheckpoint?) throws(CommandError) -> AuditVerification {
    var chain = AuditChain(checkpoint: checkpoint)
    var tampering: AuditTampering?
    var progress = ProgressMeter(title: "verifying", unit: "records")
    defer { progress.clear() }
    let last = try readAuditLog { page in
      do throws(AuditTampering) {
        try chain.skip(through: page.pruned ?? .empty)
        for entry in page.records { try chain.append(entry) }
        if page.next == nil { try chain.finish(head: page.head) }
      } catch { tampering = error }
      let count = chain.end.sequence
      progress.update(count: Int(count), share: Double(count) / Double(max(page.head.sequence, count, 1)))
      return tampering == nil
    }
    return AuditVerification(enabled: last.enabled, verified: chain.end, tampering: tampering, start: chain.start)
  }
}

extension AuditCheckpoint {
  /// Reads a file that `fscluster audit checkpoint` has written.
  init(file path: String) throws(CommandError) {
    let bytes: [UInt8]
    do { bytes = try FileSystem.read(path, limit: 4096) } catch { throw .usage("cannot read the checkpoint: \(error)") }
    guard let found = try? JSONDecoder().decode(Self.self, from: Data(bytes)), Hex.decode(found.hash.utf8)?.count == 32
    else { throw .usage("\(path) is not an audit checkpoint", next: "`fscluster audit checkpoint FILE` writes one.") }
    self = found
  }
}
