import FSNode

/// The events for the node in the current turn. Connections and links fill it, and the event loop drains it.
package final class Inbox {
  private var events: [NodeEvent] = []

  package init() {}

  package var isEmpty: Bool { events.isEmpty }

  package func put(_ event: consuming NodeEvent) { events.append(event) }

  /// Moves all events into `other`, in arrival order.
  package func take(into other: inout [NodeEvent]) {
    other.removeAll(keepingCapacity: true)
    swap(&events, &other)
  }
}
