import FSPrimitives
import FSRaft
import FSStore

// What two nodes say to each other about a snapshot of a shard. The receiver asks, so it is never sent more than it has room for,
// and a message that is lost is asked for again.
//
//     sender                                      receiver
//     offer(record, what it counts)   ─────────►
//                                     ◄─────────  request(behind this key, so many bytes)
//     rows, rows, … rows (ends)       ─────────►  stores them
//                                     ◄─────────  request(behind the last key)
//     …                                           has all: compares the sums, makes it durable, installs it
//                                     ◄─────────  needed (when the receiver lost its state)
//     gone                            ─────────►  (when the sender cannot keep it any more)
//                                     ◄─────────  gone (when it is not what was promised: the sender makes another)

package enum SnapshotMessage: Equatable, Sendable {
  case offer(SnapshotOffer)
  /// The entries behind `after` (nil: from the first one on), at most so many bytes of them, but one at least.
  case request(id: UInt64, after: [UInt8]?, bytesMax: UInt32)
  case rows(id: UInt64, SnapshotRows)
  case gone(id: UInt64)
  /// The state is lost: of use is a snapshot that ends with this entry or behind it.
  case needed(LogPosition)
  /// The entries from this key on, of the tree as it is now: by a replica that cannot read them (Salvager.swift).
  case rangeWanted(id: UInt64, [UInt8], before: [UInt8]?)
  /// The first of them. Nil: a page is being read, ask again.
  case range(id: UInt64, [UInt8], SalvagedRange?, of: StatePoint)
}

/// A snapshot that can be had.
package struct SnapshotOffer: Equatable, Sendable {
  /// The sender's boot and a count: no two snapshots of a sender have the same.
  package var id: UInt64
  /// What the sender's checkpoint says of the shard. Its term and vote are the sender's own.
  package var record: ReplicaRecord
  /// Of the shard's tree: entries, and the bytes of their keys and values.
  package var entries: UInt64
  package var bytes: UInt64
}

/// Some entries of the shard's tree, in order of their keys.
package struct SnapshotRows: Equatable, Sendable {
  /// The key of the entry before them.
  package var after: [UInt8]?
  /// Of each: varint length and bytes of its key, then of its value.
  package var payload: [UInt8]
  /// CRC-32C of the payload.
  package var checksum: UInt32
  /// No more come for this request.
  package var endsRequest: Bool
  /// There are none behind them.
  package var isLast: Bool
}

// MARK: Bytes (Docs/Formats.md, "Peer messages")

private enum SnapshotKind: UInt8 {
  case offer = 1
  case request, rows, gone, needed, rangeWanted, range
}

extension SnapshotMessage {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .offer(let offer):
      begin(.offer, offer.id, &writer)
      writer.writeSized(offer.record.encoded())
      writer.writeVarint(offer.entries)
      writer.writeVarint(offer.bytes)
    case .request(let id, let after, let bytesMax):
      begin(.request, id, &writer)
      writer.writeOptional(after)
      writer.writeVarint(UInt64(bytesMax))
    case .rows(let id, let rows):
      begin(.rows, id, &writer)
      writer.writeOptional(rows.after)
      writer.write(rows.checksum)
      writer.write(rows.endsRequest)
      writer.write(rows.isLast)
      writer.writeSized(rows.payload)
    case .gone(let id): begin(.gone, id, &writer)
    case .needed(let position):
      begin(.needed, position.index.rawValue, &writer)
      writer.writeVarint(position.term.rawValue)
    case .rangeWanted(let id, let start, let end):
      begin(.rangeWanted, id, &writer)
      writer.writeSized(start)
      writer.writeOptional(end)
    case .range(let id, let start, let range, let point):
      begin(.range, id, &writer)
      writer.writeSized(start)
      writer.write(point.index.rawValue)
      writer.write(point.ordinal)
      writer.write(point.hash)
      writer.write(range != nil)
      if let range {
        writer.writeOptional(range.end)
        writer.writeOptional(range.rows)
      }
    }
  }

  private func begin(_ kind: SnapshotKind, _ id: UInt64, _ writer: inout ByteWriter) {
    writer.write(kind.rawValue)
    writer.write(id)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    guard let kind = SnapshotKind(rawValue: try reader.read()) else { throw .invalid("a snapshot message of no kind") }
    let id: UInt64 = try reader.read()
    switch kind {
    case .offer:
      let record = try ReplicaRecord(decoding: try reader.readOwned(limit: PeerLimits.textBytesMax))
      self = .offer(
        SnapshotOffer(id: id, record: record, entries: try reader.readVarint(), bytes: try reader.readVarint()))
    case .request:
      let after = try reader.readOptionalBytes()
      let bytes = try reader.readVarint()
      guard bytes > 0, bytes <= UInt64(PeerLimits.bodyBytesMax) else { throw .invalid("a request for no rows") }
      self = .request(id: id, after: after, bytesMax: UInt32(bytes))
    case .rows:
      let after = try reader.readOptionalBytes()
      let checksum: UInt32 = try reader.read()
      let (endsRequest, isLast) = (try reader.readFlag(), try reader.readFlag())
      let payload = try reader.readOwned(limit: PeerLimits.bodyBytesMax)
      guard crc32c(payload) == checksum else { throw .invalid("rows of a snapshot that were changed on their way") }
      self = .rows(
        id: id,
        SnapshotRows(after: after, payload: payload, checksum: checksum, endsRequest: endsRequest, isLast: isLast))
    case .gone: self = .gone(id: id)
    case .needed:
      let term = try reader.readVarint()
      guard id <= PeerLimits.indexMax, term <= PeerLimits.termMax else { throw .invalid("an entry beyond every log") }
      self = .needed(LogPosition(index: LogIndex(id), term: Term(term)))
    case .rangeWanted:
      let start = try Self.readStart(&reader)
      self = .rangeWanted(id: id, start, before: try Self.readEnd(&reader, behind: start))
    case .range:
      let start = try Self.readStart(&reader)
      let point = StatePoint(index: LogIndex(try reader.read()), ordinal: try reader.read(), hash: try reader.read())
      var range: SalvagedRange?
      if try reader.readFlag() {
        let end = try Self.readEnd(&reader, behind: start)
        let rows = try reader.readFlag() ? try reader.readOwned(limit: PeerLimits.bodyBytesMax) : nil
        range = SalvagedRange(rows: rows, end: end)
      }
      self = .range(id: id, start, range, of: point)
    }
  }

  /// A key, or the least bytes behind one.
  private static func readStart(_ reader: inout ByteReader) throws(DecodeError) -> [UInt8] {
    let start = try reader.readOwned(limit: StoreLimits.keyCountMax + 1)
    guard !start.isEmpty else { throw .invalid("a range without a beginning") }
    return start
  }

  private static func readEnd(_ reader: inout ByteReader, behind start: [UInt8]) throws(DecodeError) -> [UInt8]? {
    guard try reader.readFlag() else { return nil }
    let end = try readStart(&reader)
    guard start.lexicographicallyPrecedes(end) else { throw .invalid("a range that ends before it begins") }
    return end
  }
}
