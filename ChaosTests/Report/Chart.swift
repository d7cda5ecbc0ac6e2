import FSPrimitives
import Foundation

/// A fault or another cluster event during a run.
struct Mark {
  var at: Instant
  var until: Instant
  var text: String
}

/// A chart of a run over time: acknowledged writes per second, their latency, and the injected faults.
struct Chart {
  private static let (width, height, left, top, gap) = (1200.0, 220.0, 70.0, 40.0, 40.0)
  /// The range of the logarithmic latency axis, in seconds.
  private static let (fastest, slowest) = (1e-4, 1e1)

  let title: String
  let spans: [Span]
  let marks: [Mark]

  private let begun: Instant
  private let length: Double
  /// Seconds per data point, chosen to give a few hundred points.
  private let step: Double

  init(title: String, spans: [Span], marks: [Mark]) {
    (self.title, self.spans, self.marks) = (title, spans, marks)
    begun = spans.lazy.map(\.begun).min() ?? .zero
    length = max(1, ((spans.lazy.map(\.ended).max() ?? .zero) - begun).seconds)
    step = max(0.1, (length / 400 * 10).rounded(.up) / 10)
  }

  /// Returns the chart as SVG, or nil if no write was acknowledged.
  func svg() -> String? {
    guard !spans.isEmpty else { return nil }
    var points = [[Double]](repeating: [], count: Int(length / step) + 1)
    for span in spans { points[Int((span.ended - begun).seconds / step)].append((span.ended - span.begun).seconds) }
    for index in points.indices { points[index].sort() }
    let rates = points.map { Double($0.count) / step }
    let rateMax = max(1, rates.max() ?? 1)
    let second = Self.top + Self.height + Self.gap
    var parts = [
      #"<svg xmlns="http://www.w3.org/2000/svg" width="\#(Int(Self.width + Self.left + 20))" height="\#(Int(second + Self.height + 40))" font-family="sans-serif" font-size="12">"#,
      #"<rect width="100%" height="100%" fill="white"/>"#, text(Self.left, 20, title),
    ]
    parts += marks.map { drawn($0, through: second + Self.height) }
    parts += frame(Self.top, "writes/s", [(0, "0"), (1, "\(Int(rateMax))")])
    parts.append(line(rates.map { $0 / rateMax }, Self.top, "#1f5fa8"))
    let ticks = [1e-4, 1e-3, 1e-2, 1e-1, 1, 10].map {
      (Self.share(of: $0), $0 < 1 ? "\($0 * 1000) ms" : "\(Int($0)) s")
    }
    parts += frame(second, "write latency: median and maximum", ticks)
    parts.append(line(points.map { $0.isEmpty ? nil : Self.share(of: $0[$0.count / 2]) }, second, "#1f5fa8"))
    parts.append(line(points.map { $0.last.map(Self.share) }, second, "#c0392b"))
    for tick in 0...10 {
      let at = length * Double(tick) / 10
      parts.append(text(x(at), second + Self.height + 16, String(format: "%.0f s", at)))
    }
    return (parts + ["</svg>"]).joined(separator: "\n") + "\n"
  }

  private static func share(of seconds: Double) -> Double {
    let bounded = min(slowest, max(fastest, seconds))
    return log(bounded / fastest) / log(slowest / fastest)
  }

  private func x(_ seconds: Double) -> Double { Self.left + seconds / length * Self.width }

  private func drawn(_ mark: Mark, through bottom: Double) -> String {
    let (from, until) = (x((mark.at - begun).seconds), x(min(length, (mark.until - begun).seconds)))
    return
      #"<rect x="\#(short(from))" y="\#(Self.top)" width="\#(short(max(1, until - from)))" height="\#(bottom - Self.top)" fill="pink" fill-opacity="0.5"><title>\#(mark.text)</title></rect>"#
  }

  private func frame(_ y: Double, _ name: String, _ ticks: [(share: Double, text: String)]) -> [String] {
    let frame =
      #"<rect x="\#(Self.left)" y="\#(y)" width="\#(Self.width)" height="\#(Self.height)" fill="none" stroke="gray"/>"#
    return [frame, text(Self.left, y - 6, name)]
      + ticks.map { text(4, y + Self.height * (1 - $0.share) + 4, $0.text) }
  }

  /// Returns an SVG path with gaps where there is no data.
  private func line(_ shares: [Double?], _ y: Double, _ color: String) -> String {
    var (path, isOn) = ("", false)
    for (index, share) in shares.enumerated() {
      guard let share else {
        isOn = false
        continue
      }
      path += "\(isOn ? "L" : "M")\(short(x(Double(index) * step))) \(short(y + Self.height * (1 - share)))"
      isOn = true
    }
    return #"<path d="\#(path)" fill="none" stroke="\#(color)"/>"#
  }

  private func text(_ x: Double, _ y: Double, _ text: String) -> String {
    #"<text x="\#(short(x))" y="\#(short(y))">\#(text)</text>"#
  }

  private func short(_ value: Double) -> String { String(format: "%.1f", value) }
}
