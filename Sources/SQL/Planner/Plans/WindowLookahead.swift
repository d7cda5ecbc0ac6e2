import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// The later rows on which the results of a window for one row can depend.
package struct WindowLookahead {
  package enum Extent: Comparable { case row, peers, partition }

  package private(set) var extent = Extent.row
  /// Constants or parameters. The results also depend on as many following rows as the largest absolute value.
  package private(set) var distances: [Expression] = []

  package init(_ window: WindowDefinition, _ calls: [AggregateCall]) {
    for call in calls {
      guard case .window(let function) = call.function.body else {
        add(window.frame)
        continue
      }
      switch function {
      case .rowNumber, .rank, .denseRank: break
      case .percentRank, .cumulativeDistribution, .ntile: extent = .partition
      case .firstValue, .lastValue, .nthValue: add(window.frame)
      // A negative offset makes `lag` look ahead.
      case .lag, .lead: add(distance: call.arguments.count > 1 ? call.arguments[1] : Expression(.int(1), type: .int4))
      }
    }
    if extent == .peers, window.order.isEmpty { extent = .partition }
  }

  private mutating func add(_ frame: WindowFrame<FrameOffset>) {
    switch (frame.end, frame.unit) {
    case (.currentRow, .rows), (.offset(_, isPreceding: true), .rows): break
    case (.offset(let offset, isPreceding: false), .rows): add(distance: offset.size)
    case (.currentRow, _): extent = max(extent, .peers)
    case (.offset, _), (.unbounded, _): extent = .partition
    }
  }

  private mutating func add(distance: Expression) {
    switch distance.withoutCasts.operation {
    case .constant, .parameter: distances.append(distance)
    default: extent = .partition
    }
  }
}
