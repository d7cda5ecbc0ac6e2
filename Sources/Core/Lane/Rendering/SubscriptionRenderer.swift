import FSAPI
import FSEncoding
import FSSchema
import FSTables

/// Turns the outcomes of commands for subscriptions, and their listing, into replies.
///
/// It has no state of its own.
package struct SubscriptionRenderer {
  let lane: Lane
  let replicaSet: ReplicaSet

  func reply(_ result: SubscriptionResult, to command: SubscriptionCommand) -> Reply {
    switch (result, command) {
    case (.tooMany, _):
      return Reply(Problem(.tooLarge, "The limit of \(Subscription.countMax) bookmarks is reached. Drop one."))
    case (.exists, .create(let name, _, _, _)): return Reply(.subscriptionExists(name))
    case (.notFound, .acknowledge(let name, _)), (.notFound, .drop(let name)), (.notFound, .move(let name, _, _)),
      (.notFound, .recordBackup(let name, _, _, _)):
      return Reply(.subscriptionNotFound(name))
    case (.cursorInFuture, _):
      return Reply(Problem(.invalidArgument, "The cursor is in the future. Use the timestamp of a checkpoint."))
    case (_, .create(let name, _, _, _)):
      var reply = describe(name)
      (reply.outcome, reply.resource) = (.created, .subscription(name))
      return reply
    case (_, .acknowledge(let name, _)): return describe(name)
    case (_, .renew(let table, _, _, _, let coversDatabase)):
      let name = Subscription.temporaryName(for: table, coversDatabase: coversDatabase)
      var reply = Reply(outcome: .result)
      reply.snapshot = lane.catalog.subscription(named: name)?.createdAt
      return reply
    default: return Reply(outcome: .done)
    }
  }

  func describe(_ name: String) -> Reply {
    guard let subscription = lane.catalog.subscription(named: name), !subscription.isTemporary else {
      return Reply(.subscriptionNotFound(name))
    }
    return Reply(outcome: .result, body: json(subscription))
  }

  /// Lists the named subscriptions of one user or of all, and the size of the change indexes on this node.
  package func list(ownedBy owner: String? = nil) -> Reply {
    let listed = lane.catalog.subscriptions.filter { !$0.isTemporary && Name(owner ?? $0.owner) == Name($0.owner) }
    var json = JSONObjectWriter()
    json.add("subscriptions", listed.map(self.json))
    json.add("retained_bytes", replicaSet.retained.changeBytes)
    return Reply(outcome: .result, body: json.finish())
  }

  private func json(_ subscription: Subscription) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("name", subscription.name)
    json.add("table", subscription.table.flatMap(lane.catalog.table)?.name)
    json.add("cursor", "\(subscription.cursor)")
    json.add("owner", subscription.owner)
    return json.finish()
  }
}

extension Problem {
  package static func subscriptionExists(_ name: String) -> Problem {
    Problem(.subscriptionExists, "A bookmark named \(name) already exists. Drop it, or choose another name.")
  }
}
