import FSSQLTypes

/// Collects the assumptions of a statement that is being planned.
///
/// A *decision* can make a plan wrong for other values, and is always kept. An *estimate* can only make it slow, and is dropped
/// if the optimizer had nothing to choose. The optimizer asks the same question for many alternatives, so repetitions are ignored.
struct AssumptionLog {
  private var decisions: [(topic: String?, expressions: [Expression], assumption: PlanAssumption)] = []
  private var estimates: [(operands: [Expression], rows: Double?, assumption: PlanAssumption)] = []
  var estimatesMatter = false

  /// Further estimates are not checked, and further decisions are not searched for repetitions.
  private static var comparedMax: Int { 32 }

  var assumptions: [PlanAssumption] {
    decisions.map { $0.assumption } + (estimatesMatter ? estimates.map { $0.assumption } : [])
  }

  /// A topic and the expressions together must identify the question.
  mutating func addDecision(_ topic: String?, about expressions: [Expression], _ make: () -> PlanAssumption) {
    let isRepeated =
      topic != nil
      && decisions.prefix(Self.comparedMax).contains { $0.topic == topic && Self.areSame($0.expressions, expressions) }
    if !isRepeated { decisions.append((topic, expressions, make())) }
  }

  mutating func addEstimate(_ rows: Double?, of operands: [Expression], _ make: () -> PlanAssumption) {
    guard estimates.count < Self.comparedMax,
      !estimates.contains(where: { $0.rows == rows && Self.areSame($0.operands, operands) })
    else { return }
    estimates.append((operands, rows, make()))
  }

  private static func areSame(_ a: [Expression], _ b: [Expression]) -> Bool {
    a.elementsEqual(b) { $0.hasSameLiterals(as: $1) }
  }
}
