import FSEncoding

/// The set of commands, messages and formats that a cluster may use (Docs/Decisions/0066).
///
/// A cluster has one version, in its catalog, and it never decreases. A release supports a range of versions.
/// Docs/Internals/Developing.md explains how to add one.
package struct ClusterVersion: Hashable, Comparable, Sendable, CustomStringConvertible {
  package let rawValue: UInt16

  package init(_ rawValue: UInt16) { self.rawValue = rawValue }

  /// Parses a decimal number. Returns nil unless it is a valid version.
  package init?(_ text: String) {
    guard let number = UInt16(text), number > 0 else { return nil }
    self.init(number)
  }

  /// The version of a catalog that records none: that of release 1.0, or one whose version has yet to be applied.
  package static let first = ClusterVersion(1)
  /// The version of release 1.1.
  package static let second = ClusterVersion(2)
  /// The version of release 1.2.
  package static let third = ClusterVersion(3)
  /// The version of release 1.3.
  package static let fourth = ClusterVersion(4)
  /// The version that adds `UpgradeCommand.setTestNote`. No release supports it.
  package static let testNote = ClusterVersion(VersionRange.release.newest.rawValue + 1)

  package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
  package var description: String { String(rawValue) }

  package func encode(into writer: inout ByteWriter) { writer.write(rawValue) }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    rawValue = try reader.read()
    guard rawValue > 0 else { throw .invalid("cluster version 0") }
  }
}

/// The cluster versions that a binary supports.
package struct VersionRange: Hashable, Sendable, CustomStringConvertible {
  package let oldest: ClusterVersion
  package let newest: ClusterVersion

  package init(_ range: ClosedRange<ClusterVersion>) { (oldest, newest) = (range.lowerBound, range.upperBound) }

  /// The range of this release.
  package static let release = VersionRange(ClusterVersion.third...ClusterVersion.fourth)
  /// The versions whose data this release can read, as in a backup. Tests and benchmarks also open nodes with this range if they
  /// record no version.
  package static let readable = VersionRange(ClusterVersion.first...release.newest)
  /// The range with which this release plays the part of the next one in tests.
  package static let nextRelease = VersionRange(release.oldest...ClusterVersion.testNote)
  /// The environment variable that selects `nextRelease` if it is `on`.
  package static let testVariable = "FS_TEST_NEXT_RELEASE"

  /// Tells the operator of a cluster that is older than `release` what to do.
  package static let finalizeFirstAdvice =
    "First run release 1.2 on all nodes of that cluster, and finalize it with `fscluster upgrade finalize`"

  package func contains(_ version: ClusterVersion) -> Bool { oldest <= version && version <= newest }

  package var description: String { oldest == newest ? "only version \(oldest)" : "versions \(oldest) to \(newest)" }

  package func encode(into writer: inout ByteWriter) {
    oldest.encode(into: &writer)
    newest.encode(into: &writer)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    (oldest, newest) = (try ClusterVersion(from: &reader), try ClusterVersion(from: &reader))
    guard oldest <= newest else { throw .invalid("an empty range of cluster versions") }
  }
}
