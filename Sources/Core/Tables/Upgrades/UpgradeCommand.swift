import FSEncoding
import FSPrimitives
import FSSchema

/// A command of the system shard about the cluster version.
///
///     1 | version 2 | link epoch 8 | count, then node 4 and incarnation 8 each
///     2 | version 2
///     3 | sized note
package enum UpgradeCommand: Equatable, Sendable {
  /// A data directory that has durably promised to run only with binaries that support the new version.
  package struct Promise: Hashable, Sendable {
    package let node: NodeID
    package let incarnation: Incarnation

    package init(node: NodeID, incarnation: Incarnation) { (self.node, self.incarnation) = (node, incarnation) }
  }

  /// Raises the version, unless a node has been added or the link to another datacenter has changed since the check.
  case finalize(ClusterVersion, promises: [Promise], linkEpoch: UInt64)
  /// Records a version that is final already: that of a new cluster, or one whose entry a quorum recovery has lost.
  case record(ClusterVersion)
  /// Sets the row `test_note` of `fs_settings`. It is the model of a gated command.
  case setTestNote(String)

  package static let noteBytesMax = 256

  /// The cluster version from which the command may be sent or proposed.
  package var requiredVersion: ClusterVersion { if case .setTestNote = self { .testNote } else { .first } }

  package func encode(into writer: inout ByteWriter) {
    switch self {
    case .finalize(let version, let promises, let linkEpoch):
      writer.write(UInt8(1))
      version.encode(into: &writer)
      writer.write(linkEpoch)
      writer.writeList(promises) { writer, promise in
        writer.write(promise.node.rawValue)
        writer.write(promise.incarnation.rawValue)
      }
    case .record(let version):
      writer.write(UInt8(2))
      version.encode(into: &writer)
    case .setTestNote(let note):
      writer.write(UInt8(3))
      writer.writeSized(note)
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1:
      let (version, linkEpoch) = (try ClusterVersion(from: &reader), try reader.read(UInt64.self))
      let promises = try reader.readList(0...reader.remaining) { (reader) throws(DecodeError) in
        Promise(node: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
      }
      self = .finalize(version, promises: promises, linkEpoch: linkEpoch)
    case 2: self = .record(try ClusterVersion(from: &reader))
    case 3: self = .setTestNote(try reader.readText(limit: Self.noteBytesMax))
    default: throw .invalid("an unknown upgrade command")
    }
  }
}

extension Catalog {
  /// Throws unless the cluster has been finalized at `version` or later. `feature` starts the message: "A test note".
  package func require(_ version: ClusterVersion, for feature: String) throws(Rejection) {
    guard clusterVersion < version else { return }
    throw Rejection(
      .notSupported,
      "\(feature) requires cluster version \(version), but the cluster is at version \(clusterVersion). "
        + "Upgrade all nodes, and then run `fscluster upgrade finalize`.")
  }
}
