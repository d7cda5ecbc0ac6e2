import FSNode
import FSPrimitives
import FSStore

/// Future events, ordered by time and then by insertion. The binary heap holds only indexes, because events are too
/// large to move.
struct EventQueue {
  private struct HeapEntry {
    var time: Instant
    var sequence: UInt64
    var index: Int
  }

  private var heap: [HeapEntry] = []
  private var events: [WorldEvent?] = []
  private var free: [Int] = []
  private var sequence: UInt64 = 0

  var nextTime: Instant? { heap.first?.time }
  var count: Int { heap.count }

  mutating func add(_ event: WorldEvent, at time: Instant) {
    sequence += 1
    let index = free.popLast() ?? events.count
    if index == events.count { events.append(event) } else { events[index] = event }
    heap.append(HeapEntry(time: time, sequence: sequence, index: index))
    var child = heap.count - 1
    while child > 0 {
      let parent = (child - 1) / 2
      guard isEarlier(heap[child], heap[parent]) else { break }
      heap.swapAt(child, parent)
      child = parent
    }
  }

  mutating func popFirst() -> (time: Instant, event: WorldEvent)? {
    guard let first = heap.first else { return nil }
    let last = heap.removeLast()
    if !heap.isEmpty {
      heap[0] = last
      siftDown()
    }
    free.append(first.index)
    return events[first.index].take().map { (first.time, $0) }
  }

  private mutating func siftDown() {
    var parent = 0
    while true {
      var least = parent
      for child in 2 * parent + 1...2 * parent + 2 where child < heap.count && isEarlier(heap[child], heap[least]) {
        least = child
      }
      guard least != parent else { return }
      heap.swapAt(parent, least)
      parent = least
    }
  }

  private func isEarlier(_ a: HeapEntry, _ b: HeapEntry) -> Bool {
    a.time == b.time ? a.sequence < b.sequence : a.time < b.time
  }
}

/// An event in the simulated world. A machine's events carry a process generation, so that operations of a crashed
/// process do not reach its successor.
enum WorldEvent {
  case tick(Int, generation: UInt64)
  case turnEnd(Int, generation: UInt64)
  case deliver(to: Int, from: Int, payload: [UInt8])
  case arrived(at: Int, generation: UInt64, from: Int, payload: [UInt8])
  indirect case passed(LaneBatch, generation: UInt64)
  case linkOpened(at: Int, to: Int)
  case linkClosed(at: Int, to: Int)
  indirect case disk(Int, generation: UInt64, DiskCompletion)
  case clientActs(Int)
  indirect case requestArrives(ClientRequest)
  indirect case replyArrives(ClientReply)
  case connectionLost(request: UInt64)
  case scriptedTimer(UInt64)
  indirect case fault(Fault)
  case restart(Int)
  case resume(Int)
}

/// The completion of a machine's disk operation.
enum DiskCompletion {
  case logWritten(id: UInt64, file: UInt32, offset: UInt64, bytes: [UInt8])
  case segmentPrepared(file: UInt32, bytes: UInt64, isFresh: Bool)
  case logRead(id: UInt64, file: UInt32, offset: UInt64, count: Int)
  case pageRead(PageRead)
  case scrubRead(ScrubRead)
  case checkpointWrite(CheckpointWrite)
  case peersWritten(PeerMemory.Write)
}
