import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSTables

/// The listening sessions of one lane, with the notifications that they have not yet sent to their clients.
///
/// A listener that is busy or in a transaction still advances through the queue, until its inbox is full. From then on, the queue
/// retains its notifications for as long as the ring does not wrap around.
final class ListenerTable: Sendable {
  private struct Listener {
    let processID: Int32
    let database: DatabaseDescriptor
    /// Never iterated.
    var channels: Set<[UInt8]> = []
    /// The number of the last page that it has accepted. Nil once the next one has been lost.
    var position: Int?
    var inbox: [ChannelMessage] = []
    var inboxBytes = 0
    /// Whether its session has yet to be woken.
    var hasNews = false

    /// Nil unless it can accept a page.
    var waitingPosition: Int? { inboxBytes < ListenerTable.inboxBytesMax ? position : nil }

    func accepts(page number: Int) -> Bool {
      #if PLANTED_BUGS
        if PlantedBug.notificationRepeated.isPlanted, waitingPosition == number { return true }
      #endif
      return waitingPosition == number - 1
    }
  }

  /// Sorted by `processID`.
  private let listeners = SessionMutex<[Listener]>([])

  /// One page may exceed it. It is as large as a connection's other buffers.
  private static let inboxBytesMax = 128 << 10

  var count: Int { listeners.withLock { $0.count } }

  // MARK: - Called by a listener

  private static func index(of processID: Int32, in listeners: [Listener]) -> Int {
    listeners.partition { $0.processID >= processID }
  }

  /// The other methods of this group require that the listener has been added.
  func add(_ processID: Int32, to database: DatabaseDescriptor, at position: Int, channels: Set<[UInt8]>) {
    let listener = Listener(processID: processID, database: database, channels: channels, position: position)
    listeners.withLock { $0.insert(listener, at: Self.index(of: processID, in: $0)) }
  }

  func remove(_ processID: Int32) { listeners.withLock { _ = $0.remove(at: Self.index(of: processID, in: $0)) } }

  func setChannels(_ channels: Set<[UInt8]>, of processID: Int32) {
    listeners.withLock { $0[Self.index(of: processID, in: $0)].channels = channels }
  }

  /// Nil if the listener has failed, or its inbox is full.
  func waitingPosition(of processID: Int32) -> Int? {
    listeners.withLock { $0[Self.index(of: processID, in: $0)].waitingPosition }
  }

  /// Empties an inbox. The position is nil if the notifications after these have been lost.
  func take(for processID: Int32) -> (messages: [ChannelMessage], position: Int?) {
    listeners.withLock { listeners in
      let index = Self.index(of: processID, in: listeners)
      listeners[index].inboxBytes = 0
      listeners[index].hasNews = false
      return (exchange(&listeners[index].inbox, with: []), listeners[index].position)
    }
  }

  // MARK: - Called by the lane

  /// Removes a session that has trapped, and may or may not be listening.
  func forget(_ processID: Int32) { listeners.withLock { $0.removeAll { $0.processID == processID } } }

  // MARK: - Called by a reader of the queue

  /// The distinct positions at which listeners wait for a page, by database and in ascending order.
  func waitingPositions() -> [(database: DatabaseDescriptor, positions: [Int])] {
    let all = listeners.withLock { $0 }
    return Set(all.map(\.database)).sorted { $0.oid < $1.oid }.map { database in
      (database, Set(all.filter { $0.database == database }.compactMap(\.waitingPosition)).sorted())
    }
  }

  func oldestPosition(in database: DatabaseDescriptor) -> Int? {
    listeners.withLock { $0.filter { $0.database == database }.compactMap(\.position).min() }
  }

  func deliver(_ page: NotificationPage, of database: DatabaseDescriptor) {
    listeners.withLock { listeners in
      for index in listeners.indices {
        guard listeners[index].accepts(page: page.number), listeners[index].database == database else { continue }
        listeners[index].position = page.number
        for message in page.messages where listeners[index].channels.contains(message.channel) {
          listeners[index].inbox.append(message)
          listeners[index].inboxBytes += message.memoryBytes
          listeners[index].hasNews = true
        }
      }
    }
  }

  /// Called if the page after `position` does not exist any more.
  func failListeners(of database: DatabaseDescriptor, at position: Int) {
    listeners.withLock { listeners in
      for index in listeners.indices
      where listeners[index].position == position && listeners[index].database == database {
        listeners[index].position = nil
        listeners[index].hasNews = true
      }
    }
  }

  /// Returns the pids of the sessions that have to be woken.
  func takeNews() -> [Int32] {
    listeners.withLock { listeners in
      var woken: [Int32] = []
      for index in listeners.indices where listeners[index].hasNews {
        listeners[index].hasNews = false
        woken.append(listeners[index].processID)
      }
      return woken
    }
  }
}
