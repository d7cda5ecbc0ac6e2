import FSAdmin

/// The response of `POST /v1/profile`.
struct Profile: Decodable {
  struct Stack: Decodable {
    var samples: Int
    /// Indexes into `functions`, outermost first.
    var frames: [Int]
  }

  var node: String
  var seconds: Int
  var droppedSamples: Int
  var functions: [String]
  var stacks: [Stack]

  var samples: Int { stacks.reduce(0) { $0 + $1.samples } }

  func names(of stack: Stack) -> [String] {
    stack.frames.map { functions.indices.contains($0) ? Pretty.printable(functions[$0]) : "?" }
  }

  /// One line for each stack, in the format that flamegraph.pl and speedscope read.
  var folded: String {
    stacks.map { "\(names(of: $0).map { $0.replacing(";", with: ",") }.joined(separator: ";")) \($0.samples)\n" }
      .sorted().joined()
  }
}

/// Draws a profile as a flame graph (Gregg, "The Flame Graph", CACM 59(6), 2016) in SVG, without scripts or links.
///
/// A box is a function, above its caller and as wide as its share of the samples. Its tooltip has the full name.
struct FlameGraph {
  private final class Frame {
    var samples = 0
    var callees: [String: Frame] = [:]
  }

  private struct Box {
    let name: String
    let depth, start, samples: Int
  }

  private static let (width, margin, rowHeight, headerHeight) = (1600, 10, 17, 40)
  private static let characterWidth = 7.3
  /// Narrower boxes are left out, which bounds the size of the file.
  private static let boxWidthMin = 0.3

  private let profile: Profile
  private let total: Int
  private var boxes: [Box] = []
  private var scale: Double { Double(Self.width - 2 * Self.margin) / Double(max(1, total)) }

  init(_ profile: Profile) {
    (self.profile, total) = (profile, profile.samples)
    let root = Frame()
    root.samples = total
    for stack in profile.stacks {
      var frame = root
      for name in profile.names(of: stack) {
        let callee = frame.callees[name] ?? Frame()
        frame.callees[name] = callee
        callee.samples += stack.samples
        frame = callee
      }
    }
    place("all", root, depth: 0, start: 0)
  }

  private mutating func place(_ name: String, _ frame: Frame, depth: Int, start: Int) {
    guard Double(frame.samples) * scale >= Self.boxWidthMin else { return }
    boxes.append(Box(name: name, depth: depth, start: start, samples: frame.samples))
    var next = start
    for (name, callee) in frame.callees.sorted(by: { $0.key < $1.key }) {
      place(name, callee, depth: depth + 1, start: next)
      next += callee.samples
    }
  }

  var svg: String {
    let height = Self.headerHeight + ((boxes.map(\.depth).max() ?? 0) + 1) * Self.rowHeight + Self.margin
    let title = "CPU profile of \(profile.node): \(Pretty.count(total, "sample")) in \(profile.seconds) s"
    return """
      <?xml version="1.0" encoding="UTF-8"?>
      <svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 \(Self.width) \(height)" font-family="monospace" font-size="12">
      <style>g:hover rect { stroke: black }</style>
      <rect width="\(Self.width)" height="\(height)" fill="white"/>
      <text x="\(Self.margin)" y="24" font-size="16">\(Self.escaped(title))</text>
      \(boxes.map { element($0, bottom: height - Self.margin) }.joined())</svg>

      """
  }

  private func element(_ box: Box, bottom: Int) -> String {
    let (x, width) = (Double(Self.margin) + Double(box.start) * scale, Double(box.samples) * scale)
    let y = bottom - (box.depth + 1) * Self.rowHeight
    let fitting = Int((width - 4) / Self.characterWidth)
    let label = fitting < 3 ? "" : box.name.count <= fitting ? box.name : box.name.prefix(fitting - 1) + "…"
    let share = String(printf: "%.1f %%", Double(box.samples) * 100 / Double(total))
    // A function has the same colour everywhere.
    let hash = box.name.utf8.reduce(0) { ($0 * 31 + Int($1)) % 9973 }
    return "<g><title>\(Self.escaped(box.name)) (\(Pretty.count(box.samples, "sample")), \(share))</title>"
      + String(printf: #"<rect x="%.1f" y="%ld" width="%.1f" height="%ld" "#, x, y, width, Self.rowHeight - 1)
      + #"fill="hsl(\#(5 + hash % 45),90%,\#(62 + hash % 13)%)"/>"#
      + String(printf: #"<text x="%.1f" y="%ld">"#, x + 2, y + 12) + "\(Self.escaped(label))</text></g>\n"
  }

  private static func escaped(_ text: String) -> String {
    text.unicodeScalars.map { ["&": "&amp;", "<": "&lt;", ">": "&gt;"][$0] ?? String($0) }.joined()
  }
}
