import DequeModule

/// A queue that shares a resource equally between connections, by start-time fair queuing (Goyal, Vin and Cheng,
/// SIGCOMM 1996).
///
/// Each connection has its own FIFO queue and a virtual clock that advances by the cost of every element it is served.
/// The connection with the earliest clock goes next. An idle connection accumulates no credit.
struct FairQueue<Element> {
  private struct Flow {
    var elements = Deque<(element: Element, cost: Int)>()
    /// The virtual time at which the last element served from this flow finishes.
    var finishTime = 0
  }

  /// Indexed by connection slot.
  private var flows: [Flow] = []
  /// The slots whose queues are not empty.
  private var backlogged: [Int] = []
  private var virtualTime = 0
  private(set) var count = 0

  var isEmpty: Bool { count == 0 }

  /// Appends an element to a connection's queue. `cost` is positive, in any unit that all elements share.
  mutating func append(_ element: Element, cost: Int, slot: Int) {
    while flows.count <= slot { flows.append(Flow()) }
    if flows[slot].elements.isEmpty { backlogged.append(slot) }
    flows[slot].elements.append((element, cost))
    count += 1
  }

  /// Removes and returns the next element among the connections that are eligible, or nil if there is none.
  mutating func popFirst(where isEligible: (_ slot: Int) -> Bool) -> Element? {
    var best: (position: Int, startTime: Int)?
    for (position, slot) in backlogged.enumerated() {
      let startTime = max(virtualTime, flows[slot].finishTime)
      if startTime < best?.startTime ?? .max, isEligible(slot) { best = (position, startTime) }
    }
    guard let best else { return nil }
    let slot = backlogged[best.position]
    let (element, cost) = flows[slot].elements.removeFirst()
    (virtualTime, flows[slot].finishTime) = (best.startTime, best.startTime + cost)
    if flows[slot].elements.isEmpty { backlogged.remove(at: best.position) }
    count -= 1
    return element
  }

  /// Removes and returns all elements that match.
  mutating func removeAll(where matches: (Element) -> Bool) -> [Element] {
    var removed: [Element] = []
    for slot in backlogged {
      flows[slot].elements.removeAll { entry in
        guard matches(entry.element) else { return false }
        removed.append(entry.element)
        return true
      }
    }
    backlogged.removeAll { flows[$0].elements.isEmpty }
    count -= removed.count
    return removed
  }
}
