import FSJournal
import FSNode
import FSPrimitives
import FSRing
import FSStore
import Foundation
import TestNodes
import TestScale
import Testing

@testable import FSServer

/// Repeats the in-memory integrity tests on real files, opened as `filestored` opens them. Also tests foreign and
/// incomplete directories.
@Suite(.serialized) struct RealFilesTests {
  private func withDirectory(_ image: DirectoryImage, _ body: (_ data: String) throws -> Void) throws {
    let parent = try temporaryDirectory()
    defer { try? FileManager.default.removeItem(atPath: parent) }
    try image.write(to: parent + "/data")
    try body(parent + "/data")
  }

  /// Starts a node and returns the outcome. Its writes are discarded, so the files stay unchanged.
  private func outcome(_ data: String) -> Outcome {
    do throws(StartupError) {
      let directory = try DataDirectory(path: data)
      let found = try directory.checkIdentity(
        cluster: SoloNode.identity.cluster, clusterID: "00", node: SoloNode.identity.node)
      _ = try directory.acquire(found)
      return Outcome(directory, boots: FileManager.default.contents(atPath: data + "/boots").map { Array($0) })
    } catch { return .failed(error.description) }
  }

  private func contents(_ data: String) throws -> [String: Data] {
    var found: [String: Data] = [:]
    for name in try FileManager.default.subpathsOfDirectory(atPath: data) {
      found[name] = FileManager.default.contents(atPath: data + "/" + name)
    }
    return found
  }

  private func patch(_ file: String, _ offset: Int, _ bytes: [UInt8]) throws {
    let open = try File(file, .write)
    bytes.withUnsafeBytes { buffer in
      do throws(SystemError) { try open.write(buffer, at: UInt64(offset)) } catch { Issue.record("\(error)") }
    }
  }

  // MARK: Bytes and crashes

  @Test func aCorruptByteInAnyFileGivesAnErrorOrTheCorrectRows() throws {
    let run = try RecordedRun(putsPerStart: 16, last: 10)
    let right = Outcome.rows(run.state(after: run.puts.count))
    try withDirectory(run.end) { data in
      #expect(outcome(data) == right)
      var failed = 0
      for name in try contents(data).keys.sorted() where !FileSystem.isDirectory(data + "/" + name) {
        let bytes = try FileSystem.read(data + "/" + name)
        // Sample nonzero bytes densely and zero bytes sparsely.
        for offset in bytes.indices where offset % (bytes[offset] == 0 ? 40_009 : name == "boots" ? 1 : 907) == 0 {
          try patch(data + "/" + name, offset, [bytes[offset] ^ 0x11])
          let outcome = outcome(data)
          if case .failed(let reason) = outcome, !reason.isEmpty { failed += 1 } else { #expect(outcome == right) }
          #expect(outcome != .silent, "\(name) at \(offset)")
          try patch(data + "/" + name, offset, [bytes[offset]])
        }
      }
      #expect(failed > 30)
      #expect(outcome(data) == right)
    }
  }

  @Test func acknowledgedWritesSurviveAPowerFailureAtAnyPoint() throws {
    let run = try RecordedRun(putsPerStart: 18, isClosed: false)
    let ways: [(Tearing, Tearing)] = [(.everything, .firstHalf), (.nothing, .lastHalf), (.random(5), .random(6))]
    for count in stride(from: 0, to: run.operations.count, by: scaled(20, long: 5)) {
      let (unsynced, last) = ways[count / scaled(20, long: 5) % ways.count]
      let image = DirectoryImage.afterCrash(
        from: SoloNode.fresh, run.operations, at: count, unsynced: unsynced, last: last)
      try withDirectory(image) { data in
        guard case .rows(let rows) = outcome(data) else {
          Issue.record("operation \(count): \(outcome(data))")
          return
        }
        guard count >= run.tableAt else { return }
        let least = run.puts.count { $0.acknowledged <= count }
        let most = run.puts.count { $0.requestedAt <= count }
        #expect((least...most).contains { run.state(after: $0) == rows }, "operation \(count)")
      }
    }
  }

  // MARK: Bad directories

  private func use(_ segment: [UInt8]) -> UInt64 { segment[40..<48].reversed().reduce(0) { $0 << 8 | UInt64($1) } }

  /// Expects the start to fail with a message that contains `words`, and to change nothing.
  private func expectStartupError(
    _ words: String, _ image: DirectoryImage, _ change: (_ data: String) throws -> Void
  ) throws {
    try withDirectory(image) { data in
      try change(data)
      let before = try contents(data)
      guard case .failed(let reason) = outcome(data) else {
        Issue.record("the node should fail to start: \(words)")
        return
      }
      #expect(reason.contains(words), "\(reason)")
      #expect(try contents(data) == before, "nothing was changed")
    }
  }

  @Test func aTruncatedForeignOrIncompatiblePageFileIsRejected() throws {
    let image = try RecordedRun(putsPerStart: 16, last: 10).end
    let pages = "/lane-0/pages"
    try expectStartupError("it contains no page file", image) { try File($0 + pages, .write).resize(0) }
    try expectStartupError("the file is truncated: 20000 bytes, expected 32768", image) {
      try File($0 + pages, .write).resize(20_000)
    }
    try expectStartupError("is truncated: 81920 bytes", image) { try File($0 + pages, .write).resize(5 * 16_384) }
    try expectStartupError("not a FileStore page file", image) { data in
      for slot in 0..<2 { try patch(data + pages, slot * Store.pageBytes, Array("SQLite f".utf8)) }
    }
    try expectStartupError("format version 9; this program reads version 3", image) { data in
      var block = Array(image.pages[..<Store.pageBytes])
      block[8] = 9
      block.replaceSubrange(12..<16, with: [0, 0, 0, 0])
      let sum = crc32c(block)
      try patch(data + pages, 8, [9, 0, 0, 0] + (0..<4).map { UInt8(truncatingIfNeeded: sum >> (8 * UInt32($0))) })
    }
    for slot in 0..<2 {
      try expectStartupError(slot == 0 ? "belongs to another directory" : "expected", image) { data in
        let other = StoreIdentity(
          cluster: Array(1...16), node: NodeID(1), lane: LaneID(0), incarnation: Incarnation(0x1234), directory: 0xBAD)
        let (first, second) = Store.format(identity: other)
        try patch(data + pages, slot * Store.pageBytes, slot == 0 ? first : second)
      }
    }
  }

  @Test func aForeignOrIncompatibleLogOrBootHistoryIsRejected() throws {
    let image = try RecordedRun(putsPerStart: 16, last: 10).end
    // The active segment is the one with the highest use number.
    let file = try #require(image.segments.max { use($0.value) < use($1.value) }?.key)
    let log = "/lane-0/log/\(LogFiles.name(of: file))"
    func resealed(_ offset: Int, _ change: [UInt8]) throws -> [UInt8] {
      let bytes = try #require(image.segments[file])
      let count = Int(bytes[12]) | Int(bytes[13]) << 8 | Int(bytes[14]) << 16
      var block = Array(bytes[..<count])
      block.replaceSubrange(offset..<offset + change.count, with: change)
      let sum = crc32c(Array(block[8...]))
      block.replaceSubrange(4..<8, with: (0..<4).map { UInt8(truncatingIfNeeded: sum >> (8 * UInt32($0))) })
      return block
    }
    try expectStartupError("version: 9", image) { try patch($0 + log, 0, try resealed(8, [9, 0])) }
    try expectStartupError("foreign", image) { try patch($0 + log, 0, try resealed(16, [1, 2, 3])) }
    try expectStartupError("bootNotRaised", image) { try patch($0 + log, 0, try resealed(24, [99])) }
    try expectStartupError("the boot history is corrupt", image) { try patch($0 + "/boots", 7, [UInt8(ascii: "1")]) }
    try expectStartupError("the boot history belongs to another directory", image) { data in
      var boots = Boots(directory: 5)
      _ = boots.add(nonce: 1)
      try FileSystem.replace(data + "/boots", with: boots.encoded())
    }
  }

  @Test func missingAndUnreadableFilesAreReported() throws {
    let image = try RecordedRun(putsPerStart: 16, last: 10).end
    try expectStartupError("no lane-0/pages", image) { try FileSystem.remove($0 + "/lane-0/pages") }
    try expectStartupError("/lane-0/log", image) { try FileManager.default.removeItem(atPath: $0 + "/lane-0/log") }
    try expectStartupError("bootNotRaised", image) { try FileSystem.remove($0 + "/boots") }
    for file in image.segments.keys {
      try withDirectory(image) { data in
        try FileSystem.remove("\(data)/lane-0/log/\(LogFiles.name(of: file))")
        let before = try contents(data)
        // Only a segment that was freed long ago may be missing without an error.
        switch outcome(data) {
        case .failed(let reason): #expect(reason.contains("damage"), "\(reason)")
        case .rows:
          #expect(
            image.segments.values.contains { use($0) > use(image.segments[file] ?? [UInt8](repeating: 0, count: 48)) })
        case .silent: Issue.record("without \(file)")
        }
        #expect(try contents(data) == before)
      }
    }
    for path in ["", "/lane-0", "/lane-0/pages", "/lane-0/log", "/boots", "/LOCK"] {
      try withDirectory(image) { data in
        #expect(chmod(FileSystem.parent(of: data), 0o755) == 0)
        for part in ["", "/lane-0", "/lane-0/log"] { #expect(chmod(data + part, 0o755) == 0) }
        for name in try contents(data).keys where !FileSystem.isDirectory(data + "/" + name) {
          #expect(chmod(data + "/" + name, 0o666) == 0)
        }
        #expect(chmod(data + path, 0) == 0)
        let failed = try asNobody { outcome(data) }
        #expect(chmod(data + path, 0o755) == 0)
        guard case .failed(let reason) = failed else {
          Issue.record("\(path) may not be read: \(failed)")
          return
        }
        #expect(reason.contains(data), "\(path): \(reason)")
      }
    }
  }

  @Test func aDirectoryInUseIsRejectedBeforeItIsRead() throws {
    try withDirectory(try RecordedRun(putsPerStart: 16, last: 10).end) { data in
      let lock = try File(data + "/LOCK", .write)
      try lock.lock()
      #expect(outcome(data) == .failed("data directory \(data): in use by another filestored"))
    }
  }

  /// Runs `body` with this thread's file access restricted to the user nobody, because root can read everything.
  private func asNobody<T>(_ body: () -> T) throws -> T {
    guard geteuid() == 0 else { return body() }
    let symbol = try #require(dlsym(nil, "setfsuid"))
    let setUser = unsafeBitCast(symbol, to: (@convention(c) (UInt32) -> Int32).self)
    _ = setUser(65_534)
    defer { _ = setUser(0) }
    return body()
  }
}
