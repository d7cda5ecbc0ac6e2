import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft
import FSStore

// The snapshot transfer protocol. The receiver pulls the rows, so it never gets more than it can buffer, and it
// requests lost messages again.
//
//     sender                                      receiver
//     offer(record, totals)           ─────────►
//                                     ◄─────────  request(after this key, byte limit)
//     rows, rows, … rows (ends)       ─────────►  stores them
//                                     ◄─────────  request(after the last key)
//     …                                           verifies the totals, makes the snapshot durable, installs it
//                                     ◄─────────  needed (the receiver lacks its state)
//     gone                            ─────────►  (the sender has released the snapshot)
//                                     ◄─────────  gone (the receiver rejects it; the sender creates another)
//
// If the offer has a round, a receiver that already has entries requests patches for them first (SnapshotPatch.swift).
//
//                                     ◄─────────  patchRequest(digests of ranges, or the previous snapshot)
//     patch(edits)                    ─────────►  applies them, and requests the next
//                                     ◄─────────  working (in reply to each repeated offer)
//                                     ◄─────────  finished (it waits for a final offer, or for the next round)

package enum SnapshotMessage: Equatable, Sendable {
  case offer(SnapshotOffer)
  /// Requests the entries after the key `after`, or from the start if it is nil. The sender returns at most `bytesMax`
  /// bytes, but at least one entry.
  case request(id: UInt64, after: [UInt8]?, bytesMax: UInt32)
  case rows(id: UInt64, SnapshotRows)
  case gone(id: UInt64)
  case patchRequest(id: UInt64, PatchRequest)
  case patch(id: UInt64, SnapshotPatch)
  /// The receiver has verified all entries of a snapshot that was offered with a round.
  case finished(id: UInt64)
  /// The receiver has not finished, but makes progress. It sends no requests while it reads its own entries.
  case working(id: UInt64)
  /// The replica lacks its state and needs a snapshot that ends at or after this position. A former member sends
  /// the end of its log, and is offered an empty snapshot.
  case needed(LogPosition)
  /// Requests a range of the current tree that the requesting replica cannot read (Salvager.swift).
  case rangeWanted(id: UInt64, [UInt8], before: [UInt8]?)
  /// The first part of a requested range. Nil means that a page is being loaded and the request should be retried.
  case range(id: UInt64, [UInt8], SalvagedRange?, of: StatePoint)
}

/// The description of an available snapshot.
package struct SnapshotOffer: Equatable, Sendable {
  /// The sender's boot number and a counter. It is unique among the sender's snapshots.
  package var id: UInt64
  /// The shard's record in the sender's checkpoint. Its term and vote do not apply to the receiver.
  package var record: ReplicaRecord
  /// The number of entries in the tree. `bytes` is the total size of their keys and values.
  package var entries: UInt64
  package var bytes: UInt64
  /// Set if the sender transfers in rounds.
  package var round: SnapshotRound?
}

/// Consecutive entries of the shard's tree, in key order.
package struct SnapshotRows: Equatable, Sendable {
  /// The key of the preceding entry.
  package var after: [UInt8]?
  /// For each entry, the key and then the value, each with a varint length prefix.
  package var payload: [UInt8]
  /// CRC-32C of the payload.
  package var checksum: UInt32
  /// Whether these are the last rows for the current request.
  package var endsRequest: Bool
  /// Whether these are the last rows of the snapshot.
  package var isLast: Bool
}

// MARK: Encoding (Docs/Internals/Formats.md, "Peer messages")

private enum SnapshotKind: UInt8 {
  case offer = 1
  case request, rows, gone, needed, rangeWanted, range
  case roundOffer, patchRequest, patch, finished, working
}

extension SnapshotMessage {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .offer(let offer):
      begin(offer.round == nil ? .offer : .roundOffer, offer.id, &writer)
      writer.writeSized(offer.record.encoded())
      writer.writeVarint(offer.entries)
      writer.writeVarint(offer.bytes)
      offer.round?.encode(into: &writer)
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
    case .patchRequest(let id, let request):
      begin(.patchRequest, id, &writer)
      request.encode(into: &writer)
    case .patch(let id, let patch):
      begin(.patch, id, &writer)
      patch.encode(into: &writer)
    case .finished(let id): begin(.finished, id, &writer)
    case .working(let id): begin(.working, id, &writer)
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
    guard let kind = SnapshotKind(rawValue: try reader.read()) else { throw .invalid("unknown snapshot message") }
    let id: UInt64 = try reader.read()
    switch kind {
    case .offer, .roundOffer:
      let record = try ReplicaRecord(decoding: try reader.readOwned(limit: PeerLimits.textBytesMax))
      var offer = SnapshotOffer(
        id: id, record: record, entries: try reader.readVarint(), bytes: try reader.readVarint())
      if kind == .roundOffer { offer.round = try SnapshotRound(from: &reader) }
      self = .offer(offer)
    case .request:
      let after = try reader.readOptionalBytes()
      let bytes = try reader.readVarint()
      guard bytes > 0, bytes <= UInt64(PeerLimits.bodyBytesMax) else {
        throw .invalid("snapshot request size out of range")
      }
      self = .request(id: id, after: after, bytesMax: UInt32(bytes))
    case .rows:
      let after = try reader.readOptionalBytes()
      let checksum: UInt32 = try reader.read()
      let (endsRequest, isLast) = (try reader.readFlag(), try reader.readFlag())
      let payload = try reader.readOwned(limit: PeerLimits.bodyBytesMax)
      guard crc32c(payload) == checksum else { throw .invalid("checksum mismatch in snapshot rows") }
      self = .rows(
        id: id,
        SnapshotRows(after: after, payload: payload, checksum: checksum, endsRequest: endsRequest, isLast: isLast))
    case .gone: self = .gone(id: id)
    case .patchRequest: self = .patchRequest(id: id, try PatchRequest(from: &reader))
    case .patch: self = .patch(id: id, try SnapshotPatch(from: &reader))
    case .finished: self = .finished(id: id)
    case .working: self = .working(id: id)
    case .needed:
      let term = try reader.readVarint()
      guard id <= PeerLimits.indexMax, term <= PeerLimits.termMax else { throw .invalid("log position out of range") }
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

  /// Reads a range bound: a key, or the immediate successor of one, which is one byte longer.
  private static func readStart(_ reader: inout ByteReader) throws(DecodeError) -> [UInt8] {
    let start = try reader.readOwned(limit: StoreLimits.keyCountMax + 1)
    guard !start.isEmpty else { throw .invalid("range has an empty start key") }
    return start
  }

  private static func readEnd(_ reader: inout ByteReader, behind start: [UInt8]) throws(DecodeError) -> [UInt8]? {
    guard try reader.readFlag() else { return nil }
    let end = try readStart(&reader)
    guard start.lexicographicallyPrecedes(end) else { throw .invalid("range ends before it starts") }
    return end
  }
}
