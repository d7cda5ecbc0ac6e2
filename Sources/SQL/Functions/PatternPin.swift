import FSSQLTypes

/// Ties a call in a stored expression to that expression's version of regular expressions (Docs/Decisions/0381).
package final class PatternPin: Sendable {
  package let version: PatternVersion
  /// Whether the statement's own calls may give other results. The function then equals none of them, so the optimizer cannot take
  /// the stored expression for one of the statement's.
  package let isForeign: Bool
  /// The function without the pin.
  package let original: Function

  package init(_ version: PatternVersion, isForeign: Bool, original: Function) {
    self.version = version
    self.isForeign = isForeign
    self.original = original
  }

  /// Compares two functions, of which at least one has a pin.
  static func areEqual(_ a: Function, _ b: Function) -> Bool {
    func foreignVersion(_ pin: PatternPin?) -> PatternVersion? { pin?.isForeign == true ? pin?.version : nil }
    return foreignVersion(a.patternPin) == foreignVersion(b.patternPin) && a.withoutPatternPin == b.withoutPatternPin
  }
}

extension Function {
  package var withoutPatternPin: Function { patternPin?.original ?? self }
}
