import DequeModule
import FSPrimitives
import HeapModule

/// The connections whose input has been received but not yet processed, in the order that gives each an equal share of
/// the event loop.
///
/// This is weighted fair queuing (Demers, Keshav and Shenker, SIGCOMM 1989), except that the cost of input is unknown
/// until it has been parsed. A connection therefore waits, in virtual time, for as long as its *previous* input cost. A
/// probe or a client with one request at a time passes the connections with deep pipelines.
///
/// If there is more input than can be served within its timeout, first in, first out would make every request miss its
/// deadline. Input that has waited for half of its connection's timeout therefore moves to a second queue, which gets
/// only a small share of the time while there is other input. The remaining connections are then served in time.
///
/// Invariant: a connection has at most one entry, because it is not read while its input waits.
struct InputQueue {
  struct Input: Equatable {
    let slot: Int
    let byteCount: Int
    let arrivedAt: Instant
  }

  private struct Entry: Comparable {
    /// In virtual time.
    let finishTime: UInt64
    let sequence: UInt64
    let input: Input

    static func < (a: Self, b: Self) -> Bool { (a.finishTime, a.sequence) < (b.finishTime, b.sequence) }
  }

  /// What a connection's previous input suggests about its next.
  private struct Flow {
    var cost = RequestCost.base
    var timeout: Nanoseconds
    var isQueued = false
  }

  /// A larger cost counts as this much, so that one huge request does not stop its connection for long.
  static let costMax = Nanoseconds.milliseconds(1)
  /// Late input gets one part of the time for this many parts that timely input gets.
  private static let lateShareDivisor: UInt64 = 32

  private let defaultTimeout: Nanoseconds
  /// Indexed by connection slot.
  private var flows: ContiguousArray<Flow> = []
  private var timely = Heap<Entry>()
  private var late = Deque<Input>()
  private var virtualTime: UInt64 = 0
  private var sequence: UInt64 = 0
  /// The cost of timely input that has to be served before the next late input.
  private var lateDebt: UInt64 = 0
  private var isServingLate = false
  private(set) var count = 0
  /// The expected cost of all queued input.
  private(set) var backlog = Nanoseconds.zero

  /// `defaultTimeout` is assumed for a connection until it has sent a request.
  init(defaultTimeout: Nanoseconds) { self.defaultTimeout = defaultTimeout }

  /// Forgets the slot's previous connection.
  mutating func open(slot: Int) {
    while flows.count <= slot { flows.append(Flow(timeout: defaultTimeout)) }
    precondition(!flows[slot].isQueued, "a slot is reused only after its input has been processed")
    flows[slot] = Flow(timeout: defaultTimeout)
  }

  mutating func append(_ input: Input) {
    precondition(!flows[input.slot].isQueued, "a connection is not read while its input waits")
    flows[input.slot].isQueued = true
    let cost = flows[input.slot].cost
    sequence += 1
    timely.insert(Entry(finishTime: virtualTime + cost.rawValue, sequence: sequence, input: input))
    count += 1
    backlog = backlog + cost
  }

  /// Removes and returns the next input, or nil if there is none. Call `charge` when it has been processed.
  mutating func popFirst(at now: Instant) -> Input? {
    guard let input = popNext(at: now) else { return nil }
    flows[input.slot].isQueued = false
    count -= 1
    backlog.rawValue -= flows[input.slot].cost.rawValue
    return input
  }

  private mutating func popNext(at now: Instant) -> Input? {
    while late.isEmpty || lateDebt > 0, let input = timely.popMin()?.input {
      guard (now - input.arrivedAt).rawValue < flows[input.slot].timeout.rawValue / 2 else {
        late.append(input)
        continue
      }
      isServingLate = false
      return input
    }
    isServingLate = true
    return late.popFirst()
  }

  /// Records what the last input cost, and the longest timeout of its requests, which is zero if it had none.
  mutating func charge(slot: Int, cost: Nanoseconds, timeout: Nanoseconds) {
    let cost = min(cost, Self.costMax)
    flows[slot].cost = cost
    if timeout > .zero { flows[slot].timeout = timeout }
    if isServingLate {
      lateDebt = cost.rawValue * Self.lateShareDivisor
    } else {
      lateDebt -= min(lateDebt, cost.rawValue)
      virtualTime += cost.rawValue / UInt64(timely.count + 1)
    }
  }
}
