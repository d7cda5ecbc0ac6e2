import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// A message between the node that runs a standby's link and one of its workers (`LinkWorkers`). Each is about one page.
package struct LinkWorkMessage: Equatable, Sendable {
  package enum Body: Equatable, Sendable {
    /// Has the worker send a request to the primary, and keep the rows of the response.
    case fetch(LinkRequest)
    /// The response without its rows.
    case fetched(LinkResponse, rowCount: UInt32)
    /// Has the worker store those rows, once its catalog has reached the version.
    case store(IntentTarget, catalogVersion: Timestamp)
    case stored([StoredIntents.Holder])
    case failed(Problem)
  }

  package var page: UInt64
  package var body: Body

  package init(page: UInt64, body: Body) {
    self.page = page
    self.body = body
  }
}

extension LinkWorkMessage {
  private static let keyBytesMax = StateKey.rowPrefixBytes + ShardSpan.keyBytesMax

  func encode(into writer: inout ByteWriter) {
    writer.write(page)
    switch body {
    case .fetch(let request):
      writer.write(UInt8(1))
      writer.writeBytes(request.encoded)
    case .fetched(let response, let rowCount):
      writer.write(UInt8(2))
      writer.write(rowCount)
      writer.writeBytes(response.encoded)
    case .store(let target, let catalogVersion):
      writer.write(UInt8(3))
      target.transaction.encode(into: &writer)
      writer.writeSized(target.anchor)
      writer.write(target.generation)
      writer.write(catalogVersion.rawValue)
    case .stored(let holders):
      writer.write(UInt8(4))
      writer.writeList(holders) { writer, holder in
        writer.writeVarint(holder.shard.rawValue)
        writer.writeSized(holder.key)
      }
    case .failed(let problem):
      writer.write(UInt8(5))
      Reply(problem).encode(into: &writer)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    page = try reader.read()
    switch try reader.read(UInt8.self) {
    case 1: body = .fetch(try LinkRequest(from: &reader))
    case 2:
      let rowCount: UInt32 = try reader.read()
      body = .fetched(try LinkResponse(from: &reader), rowCount: rowCount)
    case 3:
      let target = IntentTarget(
        transaction: try TransactionID(from: &reader), anchor: try Self.readKey(&reader), generation: try reader.read())
      body = .store(target, catalogVersion: try reader.readTimestamp() ?? .zero)
    case 4:
      body = .stored(
        try reader.readList(0...reader.remaining) { (reader) throws(DecodeError) in
          StoredIntents.Holder(shard: ShardID(try reader.readVarint()), key: try Self.readKey(&reader))
        })
    case 5:
      guard let problem = try Reply(from: &reader).problem else { throw .invalid("a failure without a problem") }
      body = .failed(problem)
    default: throw .invalid("unknown message of a link's worker")
    }
  }

  private static func readKey(_ reader: inout ByteReader) throws(DecodeError) -> [UInt8] {
    let key = try reader.readOwned(limit: keyBytesMax)
    guard key.count >= StateKey.rowPrefixBytes else { throw .invalid("a key without a table") }
    return key
  }
}

/// Where a list of rows goes in a standby's transaction.
package struct IntentTarget: Equatable, Sendable {
  package var transaction: TransactionID
  package var anchor: [UInt8]
  /// The list may use one generation for each of its rows, from this one on.
  package var generation: UInt32

  package init(transaction: TransactionID, anchor: [UInt8], generation: UInt32) {
    self.transaction = transaction
    self.anchor = anchor
    self.generation = generation
  }
}

/// The outcome of storing a list of rows. After a failure, some of the rows may have been stored.
package struct StoredIntents: Equatable, Sendable {
  package struct Holder: Equatable, Sendable {
    package let shard: ShardID
    package let key: [UInt8]

    package init(shard: ShardID, key: [UInt8]) {
      self.shard = shard
      self.key = key
    }
  }

  /// The shards that have stored intents, each with one of its keys.
  package var holders: [Holder] = []
  package var problem: Problem?

  package init(holders: [Holder] = [], problem: Problem? = nil) {
    self.holders = holders
    self.problem = problem
  }
}
