// Finds isolation anomalies in a history of transactions that read lists and append unique values to them, as Elle does
// (Kingsbury and Alvaro, 2020). The anomalies are named as in Adya's thesis (1999).
//
// A list's final value gives the order of its appends, so the dependencies between transactions are known exactly:
//
//     write-write   T2 appended directly after T1
//     write-read    T2 read a list that ends with T1's value
//     read-write    T2 appended the first value that T1 did not see
//     real time     T2 began after T1 was acknowledged

/// One transaction of a list-append history.
package struct ListTransaction: Sendable {
  package enum Step: Equatable, Sendable {
    case read(String, [UInt64])
    case append(String, UInt64)
  }

  package enum Status: Sendable { case committed, aborted, unknown }

  package var steps: [Step]
  package var status: Status
  /// When the first request was sent, and when the commit was acknowledged, on any common clock.
  package var began: UInt64
  package var ended: UInt64

  package init(_ steps: [Step] = [], status: Status = .unknown, began: UInt64 = 0, ended: UInt64 = .max) {
    (self.steps, self.status, self.began, self.ended) = (steps, status, began, ended)
  }
}

package struct Anomaly: Equatable, Sendable {
  package enum Kind: String, Sendable {
    /// A read is not a prefix of the final list, or lacks the transaction's own appends.
    case inconsistentRead = "inconsistent read"
    /// A committed value is missing from the final list, or a value is in it twice.
    case lostAppend = "lost append"
    /// A cycle of write-write dependencies.
    case g0 = "G0"
    /// A value of an aborted transaction, or one that was rolled back to a savepoint, is visible.
    case g1a = "G1a"
    /// A read sees only some of another transaction's appends to a list.
    case g1b = "G1b"
    /// A cycle of write-write and write-read dependencies.
    case g1c = "G1c"
    /// A cycle with exactly one read-write dependency, such as read skew or a lost update.
    case gSingle = "G-single"
    /// A cycle with several read-write dependencies, such as write skew.
    case g2Item = "G2-item"
    /// The history is serializable, but not in an order that agrees with real time.
    case realTime = "real-time order"
  }

  package let kind: Kind
  package let detail: String
}

/// Returns the anomalies of a history. Of the cycles it reports one, of the most severe kind. `lists` holds the final
/// value of every list, read after all transactions have ended.
package func findAnomalies(in history: [ListTransaction], lists: [String: [UInt64]]) -> [Anomaly] {
  var analysis = ListAnalysis(history, lists)
  analysis.checkAppends()
  for index in history.indices { analysis.checkReads(of: index) }
  return analysis.anomalies + (analysis.anomalies.isEmpty ? analysis.cycle().map { [$0] } ?? [] : [])
}

private struct ListAnalysis {
  enum Dependency { case writeWrite, writeRead, readWrite }

  private let history: [ListTransaction]
  private let lists: [String: [UInt64]]
  private var writers: [UInt64: Int] = [:]
  private var isCommitted: [Bool]
  private var edges: [(from: Int, to: Int, kind: Dependency)] = []
  private(set) var anomalies: [Anomaly] = []

  init(_ history: [ListTransaction], _ lists: [String: [UInt64]]) {
    (self.history, self.lists, isCommitted) = (history, lists, history.map { $0.status == .committed })
    for (index, transaction) in history.enumerated() {
      for case .append(_, let value) in transaction.steps { writers[value] = index }
    }
    for value in lists.values.joined() {
      if let writer = writers[value], history[writer].status == .unknown { isCommitted[writer] = true }
    }
  }

  private mutating func report(_ kind: Anomaly.Kind, _ detail: String) {
    anomalies.append(Anomaly(kind: kind, detail: detail))
  }

  private mutating func depend(_ to: Int?, on from: Int?, _ kind: Dependency) {
    if let from, let to, from != to, isCommitted[from], isCommitted[to] { edges.append((from, to, kind)) }
  }

  private func isVisible(_ value: UInt64) -> Bool { writers[value].map { isCommitted[$0] } ?? false }

  mutating func checkAppends() {
    for (key, list) in lists.sorted(by: { $0.key < $1.key }) {
      if Set(list).count < list.count { report(.lostAppend, "\(key) has a value twice: \(list)") }
      if let value = list.first(where: { !isVisible($0) }) {
        report(.g1a, "\(key) has \(value), which was not committed")
      }
      for (earlier, later) in zip(list, list.dropFirst()) { depend(writers[later], on: writers[earlier], .writeWrite) }
    }
    for index in history.indices where isCommitted[index] {
      for case .append(let key, let value) in history[index].steps where lists[key]?.contains(value) != true {
        report(.lostAppend, "\(key) lacks \(value) of \(describe(index))")
      }
    }
  }

  mutating func checkReads(of index: Int) {
    var own: [String: [UInt64]] = [:]
    for step in history[index].steps {
      switch step {
      case .append(let key, let value): own[key, default: []].append(value)
      case .read(let key, let list):
        let appended = own[key] ?? []
        guard list.suffix(appended.count).elementsEqual(appended) else {
          return report(.inconsistentRead, "\(describe(index)) does not see its own appends to \(key)")
        }
        checkRead(Array(list.dropLast(appended.count)), of: key, by: index)
      }
    }
  }

  private mutating func checkRead(_ seen: [UInt64], of key: String, by reader: Int) {
    let final = lists[key] ?? []
    guard final.starts(with: seen) else {
      let kind: Anomaly.Kind = seen.allSatisfy(isVisible) ? .inconsistentRead : .g1a
      return report(kind, "\(describe(reader)) read \(key) as \(seen.suffix(5)), but its final value is \(final)")
    }
    let (last, next) = (seen.last.flatMap { writers[$0] }, final.dropFirst(seen.count).first.flatMap { writers[$0] })
    if let last, last == next {
      report(.g1b, "\(describe(reader)) saw part of the appends to \(key) of \(describe(last))")
    }
    depend(reader, on: last, .writeRead)
    depend(next, on: reader, .readWrite)
  }

  // MARK: Cycles

  func cycle() -> Anomaly? {
    let (writes, flows) = (graph([.writeWrite]), graph([.writeWrite, .writeRead]))
    if let cycle = writes.cycle() { return anomaly(.g0, cycle) }
    if let cycle = flows.cycle() { return anomaly(.g1c, cycle) }
    var all = graph([.writeWrite, .writeRead, .readWrite])
    if let cycle = all.cycle() {
      for edge in edges where edge.kind == .readWrite {
        if let path = flows.path(from: edge.to, to: edge.from) { return anomaly(.gSingle, path) }
      }
      return anomaly(.g2Item, cycle)
    }
    addRealTime(to: &all)
    return all.cycle().map { anomaly(.realTime, $0.filter { $0 < history.count }) }
  }

  private func graph(_ kinds: [Dependency]) -> Graph {
    var graph = Graph(successors: Array(repeating: [], count: history.count))
    for edge in edges where kinds.contains(edge.kind) { graph.successors[edge.from].append(edge.to) }
    return graph
  }

  /// Adds a chain of vertices, one for each acknowledgement, which needs fewer edges than one for each ordered pair.
  private func addRealTime(to graph: inout Graph) {
    let committed = history.indices.filter { isCommitted[$0] }
    var beginning = committed.sorted { history[$0].began < history[$1].began }[...]
    var previous: Int?
    for ended in committed.sorted(by: { history[$0].ended < history[$1].ended }) {
      while let next = beginning.first, history[next].began <= history[ended].ended {
        if let previous { graph.successors[previous].append(next) }
        beginning.removeFirst()
      }
      let endTime = graph.successors.count
      graph.successors.append([])
      graph.successors[ended].append(endTime)
      if let previous { graph.successors[previous].append(endTime) }
      previous = endTime
    }
  }

  private func anomaly(_ kind: Anomaly.Kind, _ cycle: [Int]) -> Anomaly {
    Anomaly(kind: kind, detail: cycle.prefix(8).map(describe).joined(separator: " -> "))
  }

  private func describe(_ index: Int) -> String {
    let steps = history[index].steps.map { step in
      switch step {
      case .read(let key, let list): "read \(key) up to \(list.last.map(String.init) ?? "nothing")"
      case .append(let key, let value): "append \(key) \(value)"
      }
    }
    return "T\(index) (\(steps.joined(separator: ", ")))"
  }
}

/// A directed graph on the vertices 0, 1, 2, …
private struct Graph {
  var successors: [[Int]]

  /// Returns the vertices of one cycle, found by a depth-first search.
  func cycle() -> [Int]? {
    var (isDone, isOnPath) = (successors.map { _ in false }, successors.map { _ in false })
    for root in successors.indices where !isDone[root] {
      var stack = [(vertex: root, next: 0)]
      isOnPath[root] = true
      while let (vertex, next) = stack.last {
        guard next < successors[vertex].count else {
          (isDone[vertex], isOnPath[vertex]) = (true, false)
          stack.removeLast()
          continue
        }
        stack[stack.count - 1].next += 1
        let successor = successors[vertex][next]
        if isOnPath[successor] { return path(from: successor, to: vertex) }
        if !isDone[successor] {
          isOnPath[successor] = true
          stack.append((successor, 0))
        }
      }
    }
    return nil
  }

  /// Returns a shortest path, including both ends.
  func path(from start: Int, to end: Int) -> [Int]? {
    var (reachedFrom, queue) = (successors.map { _ in -1 }, [start][...])
    reachedFrom[start] = start
    while let vertex = queue.popFirst(), vertex != end {
      for successor in successors[vertex] where reachedFrom[successor] < 0 {
        reachedFrom[successor] = vertex
        queue.append(successor)
      }
    }
    guard reachedFrom[end] >= 0 else { return nil }
    return Array(sequence(first: end) { $0 == start ? nil : reachedFrom[$0] }).reversed()
  }
}
