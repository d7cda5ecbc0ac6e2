import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// The AFTER triggers that one statement has to fire, and the rows of their transition tables.
///
/// The queries of WITH and the actions of foreign keys share the queue of their statement. However many of them change a table in
/// the same way, its statement triggers fire once, and see all of those rows.
package final class TriggerQueue {
  private struct Entry {
    let site: TriggerCall.Site
    /// The number of the trigger's latest event.
    var lastEvent: Int
  }

  private var entries: [Entry] = []
  private let events = EventLog()
  private var transitions: [(relation: OID, event: TriggerEvent, rows: EventLog)] = []
  /// The BEFORE STATEMENT triggers that have fired.
  private var fired: [TriggerCall.Site] = []

  package init() {}

  /// Notes that a BEFORE STATEMENT trigger fires. Returns false if it already has.
  package func claim(_ site: TriggerCall.Site) -> Bool {
    guard !fired.contains(where: site.isSame) else { return false }
    fired.append(site)
    return true
  }

  package func add(_ call: TriggerCall, _ environment: any StorageEnvironment) throws {
    let position = entries.firstIndex { $0.site.isSame(as: call.site) } ?? entries.count
    if position == entries.count { entries.append(Entry(site: call.site, lastEvent: 0)) }
    entries[position].lastEvent = events.count
    try events.append(EventLog.Event(trigger: position, old: call.old, new: call.new), environment)
  }

  /// Returns the rows that the statement has changed by the site's event in the site's table.
  package func transitionRows(for site: TriggerCall.Site) -> EventLog {
    if let known = transitions.first(where: { $0.relation == site.relation && $0.event == site.event }) {
      return known.rows
    }
    let rows = EventLog()
    transitions.append((site.relation, site.event, rows))
    return rows
  }

  package func hasEvents(of relation: OID) -> Bool { entries.contains { $0.site.relation == relation } }

  /// Visits the events in the order in which they fire.
  package func forEach(_ visit: (TriggerCall.Site, EventLog.Event) throws -> Void) throws {
    for number in 0..<events.count {
      let event = try events.event(at: number)
      let entry = entries[event.trigger]
      if entry.site.trigger.isForEachRow || entry.lastEvent == number { try visit(entry.site, event) }
    }
  }
}
