/// Shows the progress of a long command on standard error: a bar that is redrawn on a terminal, and otherwise a line
/// every five seconds.
///
///     importing packages  [############----------------]  43 %  27 311 rows  8 912 rows/s  4.1 s left
package struct ProgressMeter {
  package let title: String
  /// The name of the counted items, in the plural.
  package let unit: String
  package let isTerminal: Bool
  private let started: Double
  private var drawn: Double
  private var window: [(time: Double, count: Int)] = []

  package init(title: String, unit: String, isTerminal: Bool = Console.errorIsTerminal, now: Double = Monotonic.now()) {
    self.title = title
    self.unit = unit
    self.isTerminal = isTerminal
    started = now
    drawn = now
  }

  /// Shows the progress if an update is due. `share` is between 0 and 1, or nil if the total is unknown.
  package mutating func update(count: Int, share: Double?, now: Double = Monotonic.now()) {
    guard now - drawn >= (isTerminal ? 0.1 : 5) else { return }
    drawn = now
    window.append((now, count))
    if window.count > 30 { window.removeFirst() }
    let text = line(count: count, share: share, now: now, width: isTerminal ? Console.width - 1 : 120)
    if isTerminal {
      Console.write(Array("\r\u{1B}[K\(text)".utf8), to: 2)
    } else {
      Console.note(text)
    }
  }

  /// Returns the items per second over the recent updates.
  private func rate(_ now: Double, _ count: Int) -> Double {
    let (time, earlier) = window.count > 1 ? window[0] : (started, 0)
    return now > time ? Double(count - earlier) / (now - time) : 0
  }

  package func line(count: Int, share: Double?, now: Double, width: Int) -> String {
    var facts = "\(Pretty.count(count)) \(unit)  \(Pretty.count(Int(rate(now, count)))) \(unit)/s"
    guard let share else { return "\(title)  \(facts)" }
    let elapsed = now - started
    if share > 0.01, share < 1 { facts += "  \(Pretty.seconds(elapsed / share * (1 - share))) left" }
    let percent = "\(Int(share * 100)) %"
    let barWidth = min(40, width - title.count - facts.count - percent.count - 10)
    guard isTerminal, barWidth >= 8 else { return "\(title)  \(percent)  \(facts)" }
    let full = Int(Double(barWidth) * min(max(share, 0), 1))
    let bar = String(repeating: "#", count: full) + String(repeating: "-", count: barWidth - full)
    return "\(title)  [\(bar)]  \(percent)  \(facts)"
  }

  /// Erases the bar, so that other lines can be written.
  package func clear() {
    if isTerminal { Console.write(Array("\r\u{1B}[K".utf8), to: 2) }
  }

  package var elapsed: Double { Monotonic.now() - started }
}
