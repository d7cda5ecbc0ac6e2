import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// The messages with which `UpgradeService` polls the nodes. Duplicates are harmless.
package enum VersionMessage: Equatable, Sendable {
  /// Requests a report. The receiver first starts to make `promise` durable, if its binary supports that version.
  case poll(id: UInt64, promise: ClusterVersion)
  case report(id: UInt64, VersionReport)

  func encode(into writer: inout ByteWriter) {
    switch self {
    case .poll(let id, let promise):
      writer.write(UInt8(1))
      writer.write(id)
      promise.encode(into: &writer)
    case .report(let id, let report):
      writer.write(UInt8(2))
      writer.write(id)
      writer.write(report.incarnation.rawValue)
      report.supported.encode(into: &writer)
      report.promised.encode(into: &writer)
      writer.writeSized(report.release)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let (kind, id) = (try reader.read(UInt8.self), try reader.read(UInt64.self))
    switch kind {
    case 1: self = .poll(id: id, promise: try ClusterVersion(from: &reader))
    case 2:
      let report = VersionReport(
        incarnation: Incarnation(try reader.read()), supported: try VersionRange(from: &reader),
        promised: try ClusterVersion(from: &reader), release: try reader.readText(limit: PeerLimits.textBytesMax))
      self = .report(id: id, report)
    default: throw .invalid("unknown version message")
    }
  }
}

/// A node's own account of its versions.
package struct VersionReport: Equatable, Sendable {
  package var incarnation: Incarnation
  package var supported: VersionRange
  /// The durable value of `DirectoryVersions.promised`.
  package var promised: ClusterVersion
  package var release: String

  package init(incarnation: Incarnation, supported: VersionRange, promised: ClusterVersion, release: String) {
    self.incarnation = incarnation
    self.supported = supported
    self.promised = promised
    self.release = release
  }
}
