import FSSQLSyntax
import FSSQLTypes
import FSVectors

// The operator classes of the approximate indexes. They are those of pgvector 0.8.

extension OperatorClass {
  /// The middle parts of the names.
  private static let metrics: [(name: String, metric: Metric)] = [
    ("l2", .euclidean), ("ip", .negativeInnerProduct), ("cosine", .cosine), ("l1", .taxicab), ("hamming", .hamming),
    ("jaccard", .jaccard),
  ]

  /// Each name lacks its suffix `_ops`.
  static var distanceClasses: [(name: String, method: IndexMethod, type: SQLType, isDefault: Bool)] {
    var classes: [(name: String, method: IndexMethod, type: SQLType, isDefault: Bool)] = []
    for type in [SQLType.vector, .halfvec, .sparsevec, .bit] {
      for (part, metric) in metrics where metric.isForBits == (type == .bit) {
        let name = "\(type.name)_\(part)"
        classes.append((name, .hnsw, type, false))
        guard type != .sparsevec, metric != .taxicab, metric != .jaccard else { continue }
        classes.append((name, .ivfflat, type, type == .vector && metric == .euclidean))
      }
    }
    return classes
  }

  /// Returns the distance by which a class of an approximate index orders. Nil stands for the default class.
  package static func metric(named name: String?) -> Metric? {
    guard let name else { return .euclidean }
    return metrics.first { name.hasSuffix("_\($0.name)_ops") }?.metric
  }
}
