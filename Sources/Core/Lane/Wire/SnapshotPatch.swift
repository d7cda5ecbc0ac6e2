import FSAPI
import FSEncoding
import FSPrimitives
import FSStore

// The messages with which a receiver turns a tree that it already has into a snapshot (RoundReceiver.swift). They
// belong to cluster version 3. Ranges include their start and exclude their end.

/// The place of a snapshot in a transfer that has several rounds.
package struct SnapshotRound: Equatable, Sendable {
  /// The previous snapshot, if the sender can list the changes since then.
  package var base: UInt64?
  /// Whether the log can take over after this snapshot. Otherwise another round follows.
  package var isFinal: Bool
}

/// A request for the edits that make the receiver's entries from `start` on equal to the snapshot's.
package struct PatchRequest: Equatable, Sendable {
  /// What the receiver has.
  package enum Basis: Equatable, Sendable {
    /// All entries of an earlier snapshot of this sender.
    case snapshot(UInt64)
    /// Any entries, in consecutive ranges. There is at least one range.
    case digests([RangeDigest])
  }

  static let digestsMax = 1024

  /// A random number that identifies the request, and is the key of its digests.
  package var token: UInt64
  package var start: [UInt8]
  package var basis: Basis
}

/// A summary of the entries in a range that begins at the end of the previous range.
package struct RangeDigest: Equatable, Sendable {
  package var end: [UInt8]
  /// The total size of keys and values.
  package var bytes: UInt64
  package var hash: UInt64
}

/// The reply to a `PatchRequest`.
package struct SnapshotPatch: Equatable, Sendable {
  package var token: UInt64
  /// Encoded `PatchEdit`s, to be applied in order.
  package var edits: [UInt8]
  /// The key before which the patched tree equals the snapshot, or nil if the whole tree does.
  package var end: [UInt8]?
}

/// One change of a tree. Its bytes belong to the caller, or to the patch from which it was read.
enum PatchEdit {
  case put(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)
  case delete(key: UnsafeRawBufferPointer)
  case clear(start: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer)

  /// The first key that the edit concerns.
  var key: UnsafeRawBufferPointer {
    switch self {
    case .put(let key, _), .delete(let key), .clear(let key, _): key
    }
  }
}

// MARK: Encoding (Docs/Internals/Formats.md, "Peer messages")

/// A bound is a key, or the immediate successor of one.
private let boundBytesMax = StoreLimits.keyCountMax + 1

extension PatchEdit {
  private enum Kind: UInt8 {
    case put = 1
    case delete, clear
  }

  func encode(into writer: inout ByteWriter) {
    switch self {
    case .put(let key, let value):
      writer.write(Kind.put.rawValue)
      writer.writeSized(key)
      writer.writeSized(value)
    case .delete(let key):
      writer.write(Kind.delete.rawValue)
      writer.writeSized(key)
    case .clear(let start, let end):
      writer.write(Kind.clear.rawValue)
      writer.writeSized(start)
      writer.writeSized(end)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    guard let kind = Kind(rawValue: try reader.read()) else { throw .invalid("unknown edit in a snapshot patch") }
    let key = try reader.readSized(limit: kind == .clear ? boundBytesMax : StoreLimits.keyCountMax)
    switch kind {
    case .put: self = .put(key: key, value: try reader.readSized(limit: StoreLimits.valueCountMax))
    case .delete: self = .delete(key: key)
    case .clear: self = .clear(start: key, end: try reader.readSized(limit: boundBytesMax))
    }
  }
}

extension SnapshotRound {
  func encode(into writer: inout ByteWriter) {
    writer.write(isFinal)
    writer.write(base != nil)
    if let base { writer.write(base) }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    isFinal = try reader.readFlag()
    base = try reader.readFlag() ? try reader.read(UInt64.self) : nil
  }
}

extension PatchRequest {
  func encode(into writer: inout ByteWriter) {
    writer.write(token)
    writer.writeSized(start)
    switch basis {
    case .snapshot(let id):
      writer.writeVarint(0)
      writer.write(id)
    case .digests(let digests):
      writer.writeVarint(UInt64(digests.count))
      for digest in digests {
        writer.writeSized(digest.end)
        writer.writeVarint(digest.bytes)
        writer.write(digest.hash)
      }
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    token = try reader.read()
    start = try reader.readOwned(limit: boundBytesMax)
    let count = try reader.readVarint()
    guard count <= UInt64(Self.digestsMax) else { throw .invalid("too many digests in a patch request") }
    var digests: [RangeDigest] = []
    for _ in 0..<count {
      let end = try reader.readOwned(limit: boundBytesMax)
      guard (digests.last?.end ?? start).lexicographicallyPrecedes(end) else {
        throw .invalid("range ends before it starts")
      }
      digests.append(RangeDigest(end: end, bytes: try reader.readVarint(), hash: try reader.read()))
    }
    basis = digests.isEmpty ? .snapshot(try reader.read()) : .digests(digests)
  }
}

extension SnapshotPatch {
  func encode(into writer: inout ByteWriter) {
    writer.write(token)
    writer.writeOptional(end)
    writer.write(crc32c(edits))
    writer.writeSized(edits)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    token = try reader.read()
    end = try reader.readFlag() ? try reader.readOwned(limit: boundBytesMax) : nil
    let checksum: UInt32 = try reader.read()
    edits = try reader.readOwned(limit: PeerLimits.bodyBytesMax)
    guard crc32c(edits) == checksum else { throw .invalid("checksum mismatch in a snapshot patch") }
  }
}
