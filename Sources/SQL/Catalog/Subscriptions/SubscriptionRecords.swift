import FSSQLTypes

// The stored state of subscriptions (Docs/Internals/Formats-sql.md). It is JSON, so renaming a property changes the format. LSNs
// are those of the source, and times are in microseconds since 2000.

package struct SubscriptionDescriptor: Codable, Sendable {
  package var oid: OID
  package let database: OID
  package var name: String
  package var owner: String
  package var comment: String?
  /// Increases with each statement that requires a new worker.
  package var revision = 0
  /// The ID of the cluster in which it was created or last enabled. No other cluster uses the slot.
  package var cluster: String
  /// The connection string with its passwords. It is empty if `sealedConnection` has it.
  package var secretConnection = ""
  /// The same as a `SealedSecret`.
  package var sealedConnection: String?
  /// The connection string without its passwords.
  package var shownConnection = ""
  package var publications: [String] = []
  package var slot: String?
  package var isEnabled = false
  package var isBinary = false
  package var disablesOnError = true
  package var synchronousCommit = "off"
  package var skipLSN: UInt64?
  /// Why the subscription has disabled itself.
  package var failure: SubscriptionFailure?
  /// A table whose changes have arrived although no refresh has added it.
  package var ignoredTable: String?

  package init(oid: OID, database: OID, name: String, owner: String, cluster: String) {
    self.oid = oid
    self.database = database
    self.name = name
    self.owner = owner
    self.cluster = cluster
  }
}

package struct SubscriptionFailure: Codable, Sendable {
  package let code: String
  /// These two can contain the values of rows.
  package let message: String
  package let detail: String?
  package let remedy: String
  /// The commit LSN of the transaction that has failed.
  package let lsn: UInt64?

  private static let textBytesMax = 2_000

  package init(_ error: SQLError, remedy: String, lsn: UInt64? = nil) {
    let parts: [String] = [error.detail, error.context].compactMap { $0?.truncated(toBytes: Self.textBytesMax) }
    code = error.state.code
    message = error.message.truncated(toBytes: Self.textBytesMax)
    detail = parts.isEmpty ? nil : parts.joined(separator: "\n")
    self.remedy = (error.hint.map { $0.truncated(toBytes: Self.textBytesMax) + " " } ?? "") + remedy
    self.lsn = lsn
  }
}

/// How far a subscription has got. Every transaction of a worker compares and writes it.
package struct SubscriptionPosition: Codable, Equatable, Sendable {
  /// Increases when a worker starts and with each revision, so that no earlier worker can commit.
  package var epoch = 0
  /// Exactly the transactions that commit below this LSN have been applied. It is 0 until the slot has been seen.
  package var lsn: UInt64 = 0
  /// When the source has sent that LSN.
  package var time: Int64?
  /// The source's system identifier.
  package var system: String?

  package init() {}
}

/// A local table of a subscription.
package struct SubscribedTable: Codable, Sendable {
  /// A column at the source.
  package struct Column: Codable, Equatable, Sendable {
    package let name: String
    package let type: OID
    package let modifier: Int32

    package init(name: String, type: OID, modifier: Int32) {
      self.name = name
      self.type = type
      self.modifier = modifier
    }

    package static func == (a: Self, b: Self) -> Bool {
      a.name === b.name && a.type == b.type && a.modifier == b.modifier
    }
  }

  /// That of an implicit table is outdated after the registration, until a worker or a refresh replaces it (`predatesRegistration`).
  package var oid: OID
  /// The first copy contains the transactions that commit below this LSN. Nil until it is done, and 0 if none was wanted.
  package var copiedAt: UInt64?
  /// As of the last row that was copied or applied. Empty if they are unknown.
  package var columns: [Column] = []
  package var sourceOID: OID?

  package init(oid: OID, copiedAt: UInt64?) {
    self.oid = oid
    self.copiedAt = copiedAt
  }
}

/// What a worker is doing.
package struct SubscriptionProgress: Codable, Sendable {
  package var processID: Int32?
  package var isStreaming = false
  package var copyingTable: OID?
  /// Of `copyingTable`.
  package var rowsCopied = 0
  package var receivedLSN: UInt64?
  package var sentAt: Int64?
  package var receivedAt: Int64?
  /// The time from the last transaction's commit until it was applied, or 0 if the stream is idle.
  package var lagMilliseconds: UInt64 = 0
  /// The error of the last attempt, until another one makes progress.
  package var failure: SubscriptionFailure?

  package init() {}
}

/// Which node runs a subscription. That node rewrites it every second.
package struct SubscriptionStatus: Codable, Sendable {
  /// Identifies one run of the node's process.
  package var launcher: UInt64?
  package var node: String?
  package var heartbeat = 0
  /// The revision to which `progress` belongs.
  package var revision = 0
  package var progress = SubscriptionProgress()
  package var applyErrors = 0
  package var copyErrors = 0

  package init() {}
}

/// A subscription as monitoring shows it.
package struct SubscriptionSummary: Sendable {
  package enum State: String, CaseIterable, Sendable {
    case disabled, standby, starting, copying, streaming, retrying, stopped
  }

  package let definition: SubscriptionDescriptor
  package let status: SubscriptionStatus
  private let isStandby: Bool

  package init(_ definition: SubscriptionDescriptor, _ status: SubscriptionStatus, isStandby: Bool) {
    self.definition = definition
    self.status = status
    self.isStandby = isStandby
  }

  package var shouldRun: Bool { definition.isEnabled && !isStandby }
  package var progress: SubscriptionProgress? {
    shouldRun && status.revision == definition.revision ? status.progress : nil
  }

  package var state: State {
    guard definition.isEnabled else { return definition.failure == nil ? .disabled : .stopped }
    guard let progress else { return isStandby ? .standby : .starting }
    if progress.failure != nil { return .retrying }
    return progress.isStreaming ? .streaming : progress.copyingTable == nil ? .starting : .copying
  }

  /// What needs the operator's attention.
  package var failure: SubscriptionFailure? {
    if let failure = definition.failure ?? progress?.failure { return failure }
    return definition.ignoredTable.map { table in
      SubscriptionFailure(
        SQLError(.warning, "the changes of table \(table) are not applied, because it is not part of the subscription"),
        remedy: "Run ALTER SUBSCRIPTION … REFRESH PUBLICATION, which copies the table.")
    }
  }
}
