import FSEncoding
import FSSealing
import Testing

@testable import fscluster

@Suite struct AuditChainTests {
  private static func text(_ sequence: Int, user: String = "ada") -> String {
    #"{"sequence":\#(sequence),"user":"\#(user)"}"#
  }

  private static func chain(_ texts: [String]) -> [AuditEntry] {
    var hash = [UInt8](repeating: 0, count: 32)
    return texts.enumerated().map { position, text in
      hash = sha256(hash + text.utf8)
      return AuditEntry(sequence: UInt64(position + 1), record: text, hash: Hex.encode(hash))
    }
  }

  private static func end(_ log: [AuditEntry]) -> AuditCheckpoint {
    log.last.map { AuditCheckpoint(sequence: $0.sequence, hash: $0.hash) } ?? .empty
  }

  private let log = chain((1...5).map { text($0) })

  /// Returns `intact`, or the kind of tampering and its position.
  private func verdict(
    _ entries: [AuditEntry], head: AuditCheckpoint? = nil, checkpoint: AuditCheckpoint? = nil,
    pruned: AuditCheckpoint = .empty
  ) -> String {
    var chain = AuditChain(checkpoint: checkpoint)
    do throws(AuditTampering) {
      try chain.skip(through: pruned)
      for entry in entries { try chain.append(entry) }
      try chain.finish(head: head ?? Self.end(entries))
      return "intact"
    } catch { return "\(error.kind) \(error.sequence)" }
  }

  @Test func anUntouchedLogMatchesEachOfItsCheckpoints() {
    // Computed with Python's hashlib.
    #expect(log[0].hash == "ae641f0240d1db4e35e3b72e03f4f84f8d45bf33172ecbff79eb32e4b2045b8c")
    #expect(verdict([]) == "intact")
    for count in 0...5 { #expect(verdict(log, checkpoint: Self.end(Array(log.prefix(count)))) == "intact") }
  }

  @Test func aPrunedLogMatchesOnlyTheCheckpointsThatItStillReaches() {
    let positions = (0...5).map { Self.end(Array(log.prefix($0))) }
    let verdicts = positions.map { verdict(Array(log[2...]), checkpoint: $0, pruned: positions[2]) }
    #expect(verdicts == ["intact", "pruned 2", "intact", "intact", "intact", "intact"])
    #expect(verdict(Array(log[3...]), pruned: positions[2]) == "removed 3")
    #expect(verdict([], head: positions[5], pruned: positions[5]) == "truncated 6")
    let forged = AuditCheckpoint(sequence: 2, hash: positions[1].hash)
    #expect(verdict(Array(log[2...]), pruned: forged) == "changed 3")
    #expect(verdict(Array(log[2...]), checkpoint: positions[2], pruned: forged) == "rewritten 2")
  }

  @Test(arguments: 1...5) func aChangedRecordIsNamed(sequence: Int) {
    for text in [Self.text(sequence, user: "eve"), "", Self.text(sequence) + " "] {
      var changed = log
      changed[sequence - 1].record = text
      #expect(verdict(changed) == "changed \(sequence)")
    }
    var changed = log
    changed[sequence - 1].hash = AuditCheckpoint.empty.hash
    #expect(verdict(changed) == "changed \(sequence)")
  }

  @Test func aRecordThatWasChangedWithItsHashBreaksTheNextLink() {
    let forged = Self.chain([Self.text(1), Self.text(2, user: "eve")])
    #expect(verdict(forged + log[2...]) == "changed 3")
  }

  @Test(arguments: 1...4) func aRemovedRecordIsNamed(sequence: Int) {
    var shorter = log
    shorter.remove(at: sequence - 1)
    #expect(verdict(shorter) == "removed \(sequence)")
  }

  @Test(arguments: 1...4) func exchangedRecordsAreNamed(sequence: Int) {
    var exchanged = log
    exchanged.swapAt(sequence - 1, sequence)
    for position in exchanged.indices { exchanged[position].sequence = UInt64(position + 1) }
    #expect(verdict(exchanged) == "reordered \(sequence)")
  }

  @Test(arguments: 0...4) func truncationShowsAgainstTheHeadOrACheckpoint(count: Int) {
    let shorter = Array(log.prefix(count))
    #expect(verdict(shorter, head: Self.end(log)) == "truncated \(count + 1)")
    #expect(verdict(shorter) == "intact")
    #expect(verdict(shorter, checkpoint: Self.end(log)) == "truncated \(count + 1)")
  }

  @Test func aRewrittenChainShowsOnlyAgainstACheckpoint() {
    let forged = Self.chain((1...7).map { Self.text($0, user: $0 == 2 ? "eve" : "ada") })
    #expect(verdict(forged) == "intact")
    #expect(verdict(forged, checkpoint: Self.end(log)) == "rewritten 5")
  }

  @Test func theHeadMustNameTheLastRecord() {
    #expect(verdict(log, head: Self.end(Array(log.prefix(3)))) == "changed 4")
    #expect(verdict(log, head: AuditCheckpoint(sequence: 5, hash: log[0].hash)) == "changed 5")
  }
}
