import FSNode
import FSPrimitives
import TestNodes
import TestScale
import Testing

/// Corrupts each byte of a small data directory in turn and starts a node on it. The node must either fail with a
/// reason or return the correct rows. It must never return a wrong row, lose a row or trap.
///
/// In long runs of equal bytes, such as zero padding, only every 499th byte and the 16 bytes at each end are
/// candidates. With FILESTORE_LONG_TESTS set, all candidates are tested, otherwise one in 32; JournalTests and
/// StoreTests cover single blocks and pages exhaustively. The log is sealed here. `CrashAtEveryWriteTests` covers the
/// last writes of a killed node.
@Suite struct FlipTests {
  private static let shares = 32
  static let taken = scaled([10], long: Array(0..<shares))

  @Test(arguments: taken)
  func anyCorruptByteGivesAnErrorOrTheCorrectRows(share: Int) throws {
    let run = try RecordedRun(putsPerStart: 16, last: 10)
    let right = Outcome.rows(run.state(after: run.puts.count))
    #expect(Outcome(ImageDisk(run.end), boots: run.end.boots) == right)
    #expect(run.checkpoints >= 2, "the run has checkpointed pages and a log after them")
    var counts = (failed: 0, right: 0)
    func checkStartup(_ image: DirectoryImage, _ place: String) {
      let outcome = Outcome(ImageDisk(image), boots: image.boots)
      if outcome == right {
        counts.right += 1
      } else if case .failed(let reason) = outcome {
        counts.failed += 1
        #expect(!reason.isEmpty, "\(place)")
      } else {
        Issue.record("\(place): \(outcome)")
      }
    }
    for offset in places(run.end.pages, share) {
      var image = run.end
      image.pages[offset] ^= Self.mask(offset)
      checkStartup(image, "pages at \(offset)")
    }
    for (file, bytes) in run.end.segments.sorted(by: { $0.key < $1.key }) {
      for offset in places(bytes, share) {
        var image = run.end
        image.segments[file]?[offset] ^= Self.mask(offset)
        checkStartup(image, "log \(file) at \(offset)")
      }
    }
    let boots = run.end.boots ?? []
    for offset in boots.indices where offset % Self.shares == share {
      var image = run.end
      image.boots?[offset] ^= Self.mask(offset)
      checkStartup(image, "boots at \(offset)")
    }
    #expect(counts.failed > 50 && counts.right > 50, "\(counts)")
  }

  private static func mask(_ offset: Int) -> UInt8 { 1 << UInt8(offset % 8) }

  /// Returns the given share of the candidate offsets.
  private func places(_ bytes: [UInt8], _ share: Int) -> [Int] {
    var isNear = [Bool](repeating: false, count: bytes.count)
    for offset in bytes.indices.dropFirst() where bytes[offset] != bytes[offset - 1] {
      for near in max(0, offset - 17)..<min(bytes.count, offset + 16) { isNear[near] = true }
    }
    return bytes.indices.filter { isNear[$0] || $0 % 499 == 0 }.enumerated().filter {
      $0.offset % Self.shares == share
    }
    .map(\.element)
  }
}
