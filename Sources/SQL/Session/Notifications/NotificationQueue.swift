// LISTEN and NOTIFY (Docs/Decisions/0134).
//
//     NOTIFY ─► SessionNotifications ─commit─► NotificationQueue ─► NotificationRelay ─► ListenerTable ─► the client
//               one transaction's              replicated, one      polls for a lane     an inbox for
//                                              for each database                         each listener
//
// # Invariants
//
// 1. A transaction appends its pages under the lock on the queue's head, and commits them with its other writes. Pages are
//    therefore numbered in commit order, without gaps.
// 2. A listener has a position, and accepts only the page after it. Reading a page again therefore delivers nothing.
// 3. A page has its own number. A listener whose next page has been overwritten fails, and never skips it.

import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// One message for the listeners of a channel. The texts are UTF-8, and are compared as bytes.
package struct ChannelMessage: Hashable, Sendable {
  package let processID: Int32
  package let channel: [UInt8]
  package let payload: [UInt8]

  /// At least its encoded size.
  var byteCount: Int { 8 + channel.count + payload.count }
  /// Its approximate memory in a list and a set, in bytes.
  var memoryBytes: Int { 160 + channel.count + payload.count }
}

/// Some notifications of one transaction. The format is in Docs/Internals/Formats-sql.md.
struct NotificationPage {
  let number: Int
  var messages: [ChannelMessage] = []

  static let bytesMax = 8 << 10

  init(number: Int) { self.number = number }

  /// Throws XX001.
  init(row: [UInt8]) throws {
    guard let page = try? Array(KeyValueTable.value(in: row)).withUnsafeBytes(Self.decode) else {
      throw SQLError.invalidCatalog
    }
    self = page
  }

  private static func decode(_ bytes: UnsafeRawBufferPointer) throws -> NotificationPage {
    var reader = ByteReader(bytes)
    var page = NotificationPage(number: Int(try reader.read(Int64.self)))
    guard (0..<Int.max / 2).contains(page.number) else { throw SQLError.invalidCatalog }
    while !reader.isAtEnd {
      let processID = try reader.read(Int32.self)
      let channel = Array(try reader.readSized(limit: bytesMax))
      let payload = Array(try reader.readSized(limit: bytesMax))
      page.messages.append(ChannelMessage(processID: processID, channel: channel, payload: payload))
    }
    return page
  }

  var row: [UInt8] {
    var writer = ByteWriter()
    writer.write(Int64(number))
    for message in messages {
      writer.write(message.processID)
      writer.writeSized(message.channel)
      writer.writeSized(message.payload)
    }
    return KeyValueTable.row(writer.bytes)
  }
}

/// A database's committed notifications: a ring of pages in its catalog's table, and a *head* with the last page's number.
///
/// Nothing is ever deleted, and no writer knows of any listener, so a listener can neither fill a disk nor delay a commit.
struct NotificationQueue {
  private let database: DatabaseDescriptor
  private let table: CatalogTable
  private let node: NodeClient

  /// The number of pages in the ring. It is part of the stored format.
  static let ringSize = 16_384
  /// The limit for one transaction. Pages are at least half full on average, so it takes at most a quarter of the ring.
  static let transactionBytesMax = ringSize * NotificationPage.bytesMax / 8
  private static let pagesPerRequest = 32
  private static let lock = SessionLock(.update, ignoresSnapshot: true)

  /// Throws 3D000 if the database has been dropped.
  init(of database: DatabaseDescriptor, _ node: NodeClient) throws {
    guard let table = CatalogTable(database, in: node.directory) else { throw SQLError.dropped(database) }
    self.database = database
    self.table = table
    self.node = node
  }

  private var headKey: [UInt8] { table.key(.notifications(slot: nil)) }
  private func key(ofPage number: Int) -> [UInt8] { table.key(.notifications(slot: number % Self.ringSize)) }
  private static func number(in row: [UInt8]?) throws -> Int { try row.map(NotificationPage.init(row:))?.number ?? 0 }

  /// Returns the number of the last committed page, or 0 if there is none. The read is linearizable.
  func head() throws -> Int { try Self.number(in: node.perform(.getLatest([headKey])).rows[0]) }

  /// Must be a transaction's last step, so that it waits for nothing while it has the head. A head that is newer than its snapshot
  /// is no conflict.
  func append(_ messages: [ChannelMessage], in storage: StorageTransaction) throws {
    var last = try lockHead(in: storage)
    var rest = messages[...]
    while !rest.isEmpty {
      var writes: [(key: [UInt8], row: [UInt8]?)] = []
      while !rest.isEmpty, writes.count < Self.pagesPerRequest {
        last += 1
        var page = NotificationPage(number: last)
        var bytes = 0
        while let next = rest.first, bytes + next.byteCount <= NotificationPage.bytesMax {
          bytes += next.byteCount
          page.messages.append(rest.removeFirst())
        }
        node.charge(work: 4 * page.messages.count + bytes / 256)
        writes.append((key(ofPage: last), page.row))
      }
      if rest.isEmpty { writes.append((headKey, NotificationPage(number: last).row)) }
      _ = try storage.lock(writes.map(\.key), Self.lock)
      try storage.write(writes)
    }
  }

  private func lockHead(in storage: StorageTransaction) throws -> Int {
    #if PLANTED_BUGS
      if PlantedBug.notificationQueueNotLocked.isPlanted { return try head() }
    #endif
    return try Self.number(in: storage.lock(key: headKey, Self.lock))
  }

  /// Reads some of the pages after `position`, and passes them to the lane's listeners. `head` must have been read after a listener
  /// had reached that position.
  func distribute(after position: Int, head: Int) throws {
    let listeners = node.engine.listeners
    // A former primary loses the writes that its standby did not have.
    if head < position { listeners.failListeners(of: database, at: position) }
    guard head > position else { return }
    let numbers = position + 1...min(head, position + Self.pagesPerRequest)
    for (number, row) in zip(numbers, try node.perform(.getLatest(numbers.map(key(ofPage:)))).rows) {
      guard let page = try row.map(NotificationPage.init(row:)), page.number == number else {
        return listeners.failListeners(of: database, at: number - 1)
      }
      let count = listeners.count
      node.charge(work: (4 + count) * page.messages.count)
      listeners.deliver(page, of: database)
    }
  }
}
