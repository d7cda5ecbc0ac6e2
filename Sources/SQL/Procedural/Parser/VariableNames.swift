import FSSQLTypes
import FSSchema

/// A parameter or a declared variable. Each call keeps its value in a `VariableFrame`.
final class LocalVariable {
  let name: String
  /// The position in the frame.
  let slot: Int
  let declared: DeclaredType
  let collation: Collation?
  let isConstant: Bool
  let isNotNull: Bool
  /// Whether the type is `record`, so that the variable takes the shape of each row that is assigned to it.
  let isRecord: Bool
  /// The fields of a composite type.
  let shape: RowShape?

  init(_ name: String, slot: Int, _ declared: DeclaredType, collation: Collation?, isConstant: Bool, isNotNull: Bool) {
    self.name = name
    self.slot = slot
    self.declared = declared
    self.collation = collation
    self.isConstant = isConstant
    self.isNotNull = isNotNull
    isRecord = declared.type == .record
    shape = RowShape(of: declared.type)
  }

  var hasFields: Bool { isRecord || shape != nil }

  /// Throws 22005 for a constant.
  func checkIsAssignable() throws {
    guard !isConstant else { throw SQLError(.errorInAssignment, "variable \"\(name)\" is declared CONSTANT") }
  }
}

/// The names that are visible at one place in a body. A copy does not see later declarations.
struct VariableNames {
  /// The names of one block or loop.
  private final class Level {
    let label: String?
    let outer: VariableNames?
    /// With the number of names that were declared before. Never iterated.
    var entries: [Name: (variable: LocalVariable, order: Int)] = [:]

    init(label: String?, outer: VariableNames?) {
      self.label = label
      self.outer = outer
    }
  }

  private let level: Level
  private var visibleCount = 0

  init(label: String?, inside outer: VariableNames?) { level = Level(label: label, outer: outer) }

  mutating func add(_ variable: LocalVariable, as name: String) {
    level.entries[Name(name)] = (variable, visibleCount)
    visibleCount += 1
  }

  /// Looks only at the innermost block.
  func local(_ name: String) -> LocalVariable? {
    level.entries[Name(name)].flatMap { $0.order < visibleCount ? $0.variable : nil }
  }

  /// Finds the variable with which a dotted name begins, with or without a label. The remaining names are those of fields.
  func resolve(_ parts: [String]) -> (variable: LocalVariable, fields: [String])? {
    var remaining: VariableNames? = self
    while let names = remaining {
      if let variable = names.local(parts[0]), parts.count == 1 || variable.hasFields {
        return (variable, Array(parts[1...]))
      }
      if parts.count > 1, names.level.label === parts[0], let variable = names.local(parts[1]),
        parts.count == 2 || variable.hasFields
      {
        return (variable, Array(parts[2...]))
      }
      remaining = names.level.outer
    }
    return nil
  }
}
