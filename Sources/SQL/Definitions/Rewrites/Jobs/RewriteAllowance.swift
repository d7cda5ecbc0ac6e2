import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSTables

/// How much a job may copy before it measures again, given the nodes' free space and the consumers of changes (Docs/Decisions/0335).
enum RewriteAllowance {
  /// The size of the rows, without their index entries.
  case bytes(Int)
  case exhausted(RewriteJob.Delay)

  private static let bytesMax: Int64 = 64 << 20
  /// A job copies at most this part of a margin between two measurements, because its index entries and other jobs use it too.
  private static let marginDivisor: Int64 = 8

  /// `storage` has the names of the stored tables that the job fills. Throws 53100 if half of a node's reserve is gone.
  init(forFilling storage: [String], _ node: NodeClient, _ notices: Notices, _ slots: any SlotCommands) throws {
    var bytes = Self.bytesMax
    if let disk = try ClusterCapacity(node, notices).fullest {
      guard disk.availableBytes > disk.reservedBytes / 2 else {
        throw SQLError(
          .diskFull, "the rewrite was stopped, because node \(disk.node) is running out of space",
          hint: "Enlarge its disk or disk-limit, or add a node. Then start the job again.")
      }
      guard disk.usableBytes > 0 else {
        self = .exhausted(RewriteJob.Delay(.space, waitingFor: "free space on node \(disk.node)"))
        return
      }
      bytes = min(bytes, (disk.availableBytes - disk.reservedBytes / 2) / Self.marginDivisor)
    }
    let retention = try node.readRetention()
    let tables = storage.compactMap { node.directory.table(named: $0)?.id }
    // The other half is left to the application.
    let reserved = Int64(clamping: retention.changeBytesMax / 2)
    for subscription in retention.subscriptions(sharingShardsWith: tables) where !subscription.isTemporary {
      bytes = min(bytes, reserved / Self.marginDivisor)
      let backlog =
        try subscription.isForSlot
        ? slots.backlog(ofSubscription: subscription.name)
        : node.backlog(of: subscription.name, after: subscription.cursor)
      // A consumer that has lost changes already cannot be helped. One that has just advanced is measured the next time.
      guard let backlog else { continue }
      guard backlog.safeBytes > reserved else {
        self = .exhausted(RewriteJob.Delay(.retention, waitingFor: Self.consumer(of: subscription)))
        return
      }
    }
    self = .bytes(Int(max(bytes, 1)))
  }

  private static func consumer(of subscription: Subscription) -> String {
    if subscription.name == LinkRecord.subscription { return "the standby to catch up" }
    // The owner of a slot's subscription is "replication slot NAME".
    if subscription.isForSlot { return "the consumer of \(subscription.owner) to catch up" }
    if subscription.name.hasPrefix("backup-") {
      return "the next backup of user \(subscription.owner) (bookmark \(subscription.name))"
    }
    return "the consumer of bookmark \(subscription.name) of user \(subscription.owner) to catch up"
  }
}
