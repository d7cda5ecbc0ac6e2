import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// A session's channels, and the LISTEN, UNLISTEN and NOTIFY commands that take effect if its transaction commits.
package final class SessionNotifications: TransactionParticipant {
  private enum Action {
    case listen([UInt8])
    /// Nil stands for all channels.
    case unlisten([UInt8]?)
    case notify(ChannelMessage)
  }

  private let node: NodeClient
  private let cursors: Cursors
  /// Whether the session is listening, or its transaction has run one of the commands.
  package private(set) var isInUse = false
  /// The channels as of the last commit, each with a number that gives their order. Iterated only if followed by a sort, or where
  /// the order does not matter.
  private var channels: [[UInt8]: Int] = [:]
  /// Set during a commit that changes them.
  private var nextChannels: [[UInt8]: Int]?
  private var listenCount = 0
  /// Whether the session is in its lane's `ListenerTable`.
  private var isRegistered = false
  /// In order, each with the latest savepoint before it.
  private var actions: [(action: Action, savepoint: Cursors.SavepointNumber)] = []
  /// The messages of `actions`. Never iterated.
  private var pending: Set<ChannelMessage> = []
  private var pendingBytes = 0
  private let memory: MemoryReservation

  private static let payloadBytesMax = 7_999
  private static let channelMemoryBytes = 256
  private static let overrun = SQLError(
    .programLimitExceeded, "terminating connection because it has missed notifications",
    detail: "The queue no longer has the notifications that follow the last one that was delivered.",
    hint: "Read from the connection continually, and keep its transactions short. Connect again, and repeat LISTEN."
  ).with(severity: .fatal)

  private var listeners: ListenerTable { node.engine.listeners }

  init(_ node: NodeClient, _ cursors: Cursors) {
    self.node = node
    self.cursors = cursors
    memory = MemoryReservation(node.memory)
  }

  /// In the order of their LISTEN commands.
  package var channelNames: [[UInt8]] { channels.sorted { $0.value < $1.value }.map(\.key) }

  // MARK: - Commands

  /// Throws 22023, 25006 on a standby, 53200 or 54000.
  package func run(_ command: Syntax.NotificationCommand, in transaction: SQLTransaction) throws {
    // A statement that has had an effect must not be planned and run again.
    try transaction.checkPreconditions()
    if case .unlisten = command {
      guard isInUse else { return }
    } else {
      try requireQueue(for: command.tag, in: transaction)
    }
    isInUse = true
    switch command {
    case .listen(let channel):
      guard node.identity.hasClient else { throw SQLError.unsupported("LISTEN in a call of the row API") }
      try add(.listen(Array(channel.utf8)), bytes: Self.channelMemoryBytes)
    case .unlisten(let channel):
      try add(.unlisten(channel.map { Array($0.utf8) }), bytes: Self.channelMemoryBytes)
    case .notify(let channel, let payload):
      try notify(
        ChannelMessage(processID: node.identity.processID, channel: Array(channel.utf8), payload: Array(payload.utf8)))
    }
  }

  private func requireQueue(for command: String, in transaction: SQLTransaction) throws {
    if node.isStandby { try transaction.checkWritable(command) }
    let database = transaction.database
    if CatalogTable(database, in: node.directory) == nil { try node.requireCatalog(of: database) }
  }

  private func notify(_ message: ChannelMessage) throws {
    guard !message.channel.isEmpty else { throw SQLError.invalidParameter("channel name cannot be empty") }
    guard message.channel.count <= TableLimits.nameBytesMax else {
      throw SQLError.invalidParameter("channel name too long")
    }
    guard message.payload.count <= Self.payloadBytesMax else {
      throw SQLError.invalidParameter("payload string too long")
    }
    guard !pending.contains(message) else { return }
    guard pendingBytes + message.byteCount <= NotificationQueue.transactionBytesMax else {
      throw SQLError(
        .programLimitExceeded, "too many notifications in one transaction",
        hint: "Commit before they reach \(NotificationQueue.transactionBytesMax >> 20) MiB.")
    }
    try add(.notify(message), bytes: message.memoryBytes)
    pending.insert(message)
    pendingBytes += message.byteCount
  }

  private func add(_ action: Action, bytes: Int) throws {
    try memory.add(bytes)
    actions.append((action, cursors.latestSavepoint))
  }

  /// Implements `pg_notification_queue_usage`: the share of the ring that the slowest listener in the session's lane has yet to read.
  package func queueUsage(in transaction: SQLTransaction) throws -> Double {
    let database = transaction.database
    guard let position = node.engine.listeners.oldestPosition(in: database) else { return 0 }
    let unread = try NotificationQueue(of: database, node).head() - position
    return min(max(Double(unread) / Double(NotificationQueue.ringSize), 0), 1)
  }

  // MARK: - Transactions

  /// Forgets the commands that have followed a savepoint.
  func rollBack(to savepoint: Cursors.SavepointNumber) {
    while let last = actions.last, last.savepoint >= savepoint {
      actions.removeLast()
      node.charge(work: 4)
      guard case .notify(let message) = last.action else {
        memory.shrink(to: memory.bytes - Self.channelMemoryBytes)
        continue
      }
      pending.remove(message)
      pendingBytes -= message.byteCount
      memory.shrink(to: memory.bytes - message.memoryBytes)
    }
  }

  @inline(__always) func prepareCommit(of transaction: SQLTransaction) throws {
    if isInUse { try prepareActions(of: transaction) }
  }

  /// Starts to collect the notifications of new channels, so that none is missed after the commit, and writes the transaction's own.
  private func prepareActions(of transaction: SQLTransaction) throws {
    guard !actions.isEmpty else { return }
    node.charge(work: 4 * (actions.count + channels.count))
    var next = channels
    var messages: [ChannelMessage] = []
    for (action, _) in actions {
      switch action {
      case .listen(let channel):
        listenCount += 1
        next[channel] = next[channel] ?? listenCount
      case .unlisten(let channel?): next[channel] = nil
      case .unlisten(nil): next = [:]
      case .notify(let message): messages.append(message)
      }
    }
    let queue = try NotificationQueue(of: transaction.database, node)
    if messages.count < actions.count {
      nextChannels = next
      let all = Set(channels.keys).union(next.keys)
      if all.count > channels.count { try register(all, with: queue, of: transaction.database) }
    }
    guard !messages.isEmpty else { return }
    #if PLANTED_BUGS
      if PlantedBug.notificationOutsideTransaction.isPlanted {
        return try node.autonomously { try queue.append(messages, in: $0) }
      }
    #endif
    transaction.storage.beginStatement()
    try queue.append(messages, in: transaction.storage)
  }

  private func register(_ all: Set<[UInt8]>, with queue: NotificationQueue, of database: DatabaseDescriptor) throws {
    let head = try queue.head()
    guard isRegistered else {
      isRegistered = true
      return listeners.add(node.identity.processID, to: database, at: head, channels: all)
    }
    // The earlier pages are filtered by the earlier channels.
    while let position = listeners.waitingPosition(of: node.identity.processID), position < head {
      try queue.distribute(after: position, head: head)
    }
    listeners.setChannels(all, of: node.identity.processID)
  }

  @inline(__always) func transactionEnded(hasCommitted: Bool) {
    if isInUse { settleActions(hasCommitted: hasCommitted) }
  }

  private func settleActions(hasCommitted: Bool) {
    if let next = nextChannels.take() {
      if hasCommitted { channels = next }
      if channels.isEmpty { close() } else { listeners.setChannels(Set(channels.keys), of: node.identity.processID) }
    }
    if !actions.isEmpty {
      node.charge(work: actions.count)
      actions = []
      pending = []
      pendingBytes = 0
      if hasCommitted, listeners.count > 0 { node.host.pollNotifications() }
    }
    memory.shrink(to: channels.count * Self.channelMemoryBytes)
    isInUse = isRegistered
  }

  package func close() { if exchange(&isRegistered, with: false) { listeners.remove(node.identity.processID) } }

  // MARK: - Delivery

  /// Passes the notifications that have arrived to `send`. The session must be between transactions. Throws a fatal 54000 if later
  /// ones have been lost.
  ///
  /// If it `catchesUp`, they include all that have committed before the call, unless the queue is unavailable.
  package func deliver(catchesUp: Bool, _ send: (ChannelMessage) throws -> Void) throws {
    guard isRegistered else { return }
    var position = try sendInbox(send)
    guard catchesUp, let queue = try? NotificationQueue(of: node.identity.database, node),
      let head = attempt(queue.head)
    else { return }
    while position < head, attempt({ try queue.distribute(after: position, head: head) }) != nil {
      position = try sendInbox(send)
    }
  }

  /// Returns nil if a read fails. The relay then repeats it.
  private func attempt<Result>(_ read: () throws -> Result) -> Result? {
    node.startStatementTimer(timeout: NotificationRelay.readTimeout)
    defer { node.timer.stop() }
    return try? read()
  }

  /// Returns the listener's position.
  private func sendInbox(_ send: (ChannelMessage) throws -> Void) throws -> Int {
    let (messages, position) = listeners.take(for: node.identity.processID)
    node.charge(work: 4 * messages.count)
    for message in messages where channels[message.channel] != nil { try send(message) }
    guard let position else { throw Self.overrun }
    return position
  }
}
