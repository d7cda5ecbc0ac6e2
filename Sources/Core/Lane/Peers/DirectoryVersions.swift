import FSEncoding
import FSTables

/// What a data directory requires of the binary that opens it. It is stored in the file `peers`, so it can be checked
/// before any page or log block is interpreted.
///
/// Invariant: `finalized` ≤ `promised`, and neither decreases.
package struct DirectoryVersions: Equatable, Sendable {
  /// The newest version that is known to be final: from the catalog, from a peer, or from the cluster's creation.
  package private(set) var finalized = ClusterVersion.first
  /// The newest version that the cluster may be using. A binary that does not support it must not start.
  package private(set) var promised = ClusterVersion.first

  package init() {}

  package mutating func promise(_ version: ClusterVersion) { promised = max(promised, version) }

  package mutating func noteFinalized(_ version: ClusterVersion) {
    finalized = max(finalized, version)
    promise(version)
  }

  /// Throws if the binary is older than the directory allows.
  package func check(isSupportedBy range: VersionRange) throws(OpenError) {
    guard promised > range.newest else { return }
    throw .binaryTooOld(required: promised, isFinalized: finalized == promised, supported: range)
  }

  func encode(into writer: inout ByteWriter) {
    finalized.encode(into: &writer)
    promised.encode(into: &writer)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    (finalized, promised) = (try ClusterVersion(from: &reader), try ClusterVersion(from: &reader))
    guard finalized <= promised else { throw .invalid("a finalized version that was not promised") }
  }
}

extension PeerMemory {
  /// Returns the `peers` file for an initial voter of a cluster that starts at `version`.
  package static func initialFile(at version: ClusterVersion) -> [UInt8] {
    var (memory, file) = (PeerMemory(), [UInt8](repeating: 0, count: fileBytes))
    memory.versions.noteFinalized(version)
    let write = memory.nextWrite
    file.replaceSubrange(Int(write.offset)..<Int(write.offset) + write.bytes.count, with: write.bytes)
    return file
  }
}
