import FSPrimitives
import FSRing
import Foundation
import TestNodes
import TestScale
import Testing

@testable import FSServer

/// Tests that a node with a missing or truncated log file fails to start, reports the location and changes nothing.
@Suite(.serialized) struct LostFilesTests {
  private let cluster: TestCluster

  init() throws { cluster = try TestCluster(nodes: 1) }

  /// Starts the node twice, writes rows each time and stops it.
  private func runTwice() throws {
    try cluster.start()
    try write("a", creating: true)
    #expect(cluster.node(1).stop() == .success(0))
    try cluster.restart(1)
    try write("b")
    #expect(cluster.node(1).stop() == .success(0))
  }

  private func write(_ prefix: String, creating: Bool = false) throws {
    let client = try cluster.client()
    try #require(client.waitUntilReady(1))
    let table = #"{"name":"t","columns":[{"name":"k","type":"text"}],"primary_key":["k"]}"#
    if creating { #expect(try client.send(.post, "/v1/tables", table).status == 201) }
    for number in 0..<5 {
      #expect(try client.send(.put, "/v1/tables/t/rows/\(prefix)\(number)", "{}").status == 201)
    }
  }

  /// Starts the node on a copy modified by `change` and returns the error. The copy must not change further.
  private func startupError(_ change: (_ data: String) throws -> Void) throws -> String {
    let copy = cluster.path(1, "lost")
    try FileManager.default.copyItem(atPath: cluster.path(1, "data+"), toPath: copy)
    defer { try? FileManager.default.removeItem(atPath: copy) }
    try change(copy)
    let before = try fingerprint(copy)
    try cluster.start(1, changes: [(.data, copy)])
    guard case .failure(let error)? = cluster.node(1).waitForEnd() else {
      Issue.record("the node should fail to start")
      return ""
    }
    #expect(try fingerprint(copy) == before, "nothing was changed")
    return error.description
  }

  /// Returns the size and checksum of each file.
  private func fingerprint(_ path: String) throws -> [String: [UInt64]] {
    var found: [String: [UInt64]] = [:]
    for name in try FileManager.default.subpathsOfDirectory(atPath: path)
    where !FileSystem.isDirectory(path + "/" + name) {
      let bytes = try FileSystem.read(path + "/" + name, limit: 1 << 30)
      found[name] = [UInt64(bytes.count), UInt64(crc32c(bytes))]
    }
    return found
  }

  @Test func aMissingOrTruncatedSegmentIsRejectedWithItsLocation() throws {
    defer { cluster.destroy() }
    try runTwice()
    let segments = try FileSystem.list(cluster.path(1, "data+/lane-0/log")).filter { $0.hasSuffix(".log") }
    try #require(segments.count >= 2, "two starts took one each")
    // The second boot's segment holds acknowledged writes, and no block in another segment refers to it.
    let last = try #require(try segments.max { try use(of: $0) < use(of: $1) })
    let size = try File(cluster.path(1, "data+/lane-0/log/\(last)"), .read).size()
    for count in scaled([12_345], long: [0, 1, 4096, 12_345, size - 4096]) {
      let text = try startupError { data in try File("\(data)/lane-0/log/\(last)", .write).resize(count) }
      #expect(text.contains("the log is corrupt: \(last) at offset \(count) (the file is truncated)"), "\(text)")
    }
    var text = try startupError { data in try FileSystem.remove("\(data)/lane-0/log/\(last)") }
    #expect(
      text.contains("the log is corrupt: \(last) at offset 0 (the start block of this node's last boot"), "\(text)")
    // Preallocated files hold nothing, and their number depends on how long the node ran. JournalTests covers the loss
    // of the one that the last block names.
    let needed = try segments.filter { try use(of: $0) > 0 && $0 != last }
    try #require(!needed.isEmpty)
    for name in needed {
      text = try startupError { data in try FileSystem.remove("\(data)/lane-0/log/\(name)") }
      #expect(text.contains("the log is corrupt: "), "without \(name): \(text)")
    }
    text = try startupError { data in
      for name in segments { try FileSystem.remove("\(data)/lane-0/log/\(name)") }
    }
    #expect(text.contains("the log is corrupt: \(last)"), "\(text)")
    text = try startupError { data in try FileSystem.remove("\(data)/boots") }
    #expect(text.contains("is `boots` an old copy?"), "\(text)")
  }

  /// Returns the use number in a segment's first block, which is zero if the segment was never written.
  private func use(of name: String) throws -> UInt64 {
    let file = try File(cluster.path(1, "data+/lane-0/log/\(name)"), .read)
    var use: UInt64 = 0
    try withUnsafeMutableBytes(of: &use) { buffer throws(SystemError) in _ = try file.read(into: buffer, at: 40) }
    return use
  }
}
