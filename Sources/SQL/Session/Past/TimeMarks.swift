import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSTables

/// The system shard's record of which timestamps had been issued at which time (Docs/Decisions/0310).
///
/// Times are in microseconds since 2000.
package struct TimeMarks {
  package typealias Mark = (timestamp: Timestamp, time: Int64)

  /// In the order of their timestamps. Their times ascend unless a clock has been wrong.
  package let marks: [Mark]

  /// How far a mark may be ahead of the reader's clock.
  private static let skewMax: Int64 = 5_000_000

  package init(_ marks: [Mark]) { self.marks = marks }

  /// Reads the marks after a timestamp, through the first one that is not before `end`. That timestamp must have been issued.
  init(after start: Timestamp, through end: Timestamp, _ node: NodeClient) throws {
    var found: [Mark] = []
    var position = start
    repeat {
      let request = ChangeRequest(ChangeSpan([]), .resolve(after: position, through: end))
      let reply = try node.passToNode(.changes(request))
      if let problem = reply.problem { throw node.error(for: .problem(problem)) }
      let page = try FSEncoding.decode(reply.body) { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) }
      node.charge(work: 4 * page.marks.count)
      for mark in page.marks { found.append((mark.timestamp, mark.time.microseconds - Microseconds.unixEpoch)) }
      position = page.resolved
    } while position < end
    marks = found
  }

  /// Returns the last mark at or before a time.
  package func last(by time: Int64) -> Mark? { marks.last { $0.time <= time } }

  /// Returns a period around `time` in which the recorded times cannot be trusted, or nil if there is none.
  package func ambiguousPeriod(around time: Int64, now: Int64) -> ClosedRange<Int64>? {
    for position in marks.indices.dropFirst() where marks[position].time < marks[position - 1].time {
      let period = period(ofStepBackAt: position, now: now)
      if period.contains(time) { return period }
    }
    // A clock that is still ahead has made no step back.
    guard let ahead = marks.firstIndex(where: { $0.time > now + Self.skewMax }), ahead > 0,
      marks[ahead - 1].time <= time
    else { return nil }
    return marks[ahead - 1].time...marks[ahead].time
  }

  /// Either the clock was ahead before the step, or it has been behind since. So the period includes the nearest gap on each side
  /// that is long enough to be the opposite step.
  private func period(ofStepBackAt step: Int, now: Int64) -> ClosedRange<Int64> {
    let peak = marks[step - 1].time
    let size = peak - marks[step].time
    func endsGap(_ position: Int) -> Bool { marks[position].time - marks[position - 1].time >= size }
    var start = marks[step].time
    if let gap = (1..<step).last(where: endsGap) { start = min(start, marks[gap - 1].time) }
    var end = marks[step...].first { $0.time >= peak }?.time ?? max(peak, now)
    if let gap = (step + 1..<marks.count).first(where: endsGap) { end = max(end, marks[gap].time) }
    return start...end
  }
}
