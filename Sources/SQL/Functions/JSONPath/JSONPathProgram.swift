import FSEncoding
import FSSQLTypes

/// A path that only selects parts of a document, in a form without references, for `JSONPathWalker`.
///
/// It can have keys, wildcards, constant subscripts, and filters that compare such paths, literals and variables:
///
///     $.items[*] ? (@.price > $least)       steps   0: member "price"   1: end
///                                                   2: member "items"   3: allElements   4: filter 0   5: end
///                                           tests   0: comparison(current from step 0, >, variable "least")
final class JSONPathProgram: Sendable {
  /// A key, a literal or a name is a position in `constants`.
  enum Step {
    case member(key: Int)
    case allMembers, allElements
    /// `Int.max` stands for the keyword `last`.
    case elements(first: Int, last: Int)
    case filter(test: Int)
    case end
  }

  enum Operand {
    case literal(Int)
    case variable(name: Int)
    case root(firstStep: Int)
    case current(firstStep: Int)
  }

  enum Test {
    case junction(Int, Int, isAnd: Bool)
    case not(Int)
    case exists(Operand)
    case comparison(Operand, JSONPath.Relation, Operand)
  }

  let variableNames: [[UInt8]]
  private let steps: [Step]
  private let tests: [Test]
  /// An array.
  private let constants: JSONB
  private let firstStep: Int
  private let isLax: Bool

  /// Returns nil for any other path.
  init?(_ path: JSONPath) throws {
    var compiler = Compiler()
    guard case .root(let firstStep)? = compiler.operand(path.expression) else { return nil }
    self.firstStep = firstStep
    isLax = !path.isStrict
    variableNames = compiler.variableNames
    steps = compiler.steps
    tests = compiler.tests
    constants = try JSONB.build { builder in
      let array = builder.begin(.array)
      for constant in compiler.constants { builder.append(constant) }
      try builder.end(array)
    }
  }

  /// The keys of a path that has no other steps, such as `$.a.b`.
  var keys: [[UInt8]]? {
    var keys: [[UInt8]] = []
    for step in steps[firstStep...] {
      switch step {
      case .member(let key): keys.append(constants.withView { [UInt8](copying: $0[key].payload) })
      case .end: return keys
      case .allMembers, .allElements, .elements, .filter: return nil
      }
    }
    preconditionFailure("a chain of steps has an end")
  }

  /// `variables` is an object with all `variableNames`, or any value if there are none.
  @inline(__always) func walk<Result>(
    _ document: DocumentPart, variables: DocumentPart, _ context: any FunctionContext,
    _ body: (JSONPathWalker) throws -> Result
  ) throws -> Result {
    try steps.withUnsafeBufferPointer { steps in
      try tests.withUnsafeBufferPointer { tests in
        try constants.withView { constants in
          try body(
            JSONPathWalker(
              steps: steps, tests: tests, constants: constants.part.children(), firstStep: firstStep, isLax: isLax,
              document: document,
              variables: variables, context: context))
        }
      }
    }
  }

  /// Each method returns nil for what a program cannot express.
  private struct Compiler {
    var steps: [Step] = []
    var tests: [Test] = []
    var constants: [JSONB] = []
    var variableNames: [[UInt8]] = []
    /// The limit bounds the recursion here and in the walker.
    private var partsLeft = 100

    private mutating func takePart() -> Bool {
      partsLeft -= 1
      return partsLeft >= 0
    }

    private mutating func add(_ constant: JSONB) -> Int {
      constants.append(constant)
      return constants.count - 1
    }

    mutating func operand(_ expression: JSONPath.Expression) -> Operand? {
      switch expression {
      case .literal(let value): return .literal(add(value))
      case .variable(let name):
        variableNames.append(name)
        return .variable(name: add(.string(name)))
      case .root: return chain([]).map(Operand.root)
      case .current: return chain([]).map(Operand.current)
      case .path(.root, let steps): return chain(steps).map(Operand.root)
      case .path(.current, let steps): return chain(steps).map(Operand.current)
      case .path, .last, .signed, .arithmetic, .predicate: return nil
      }
    }

    /// Returns the position of the first step. Those of filters come before it, so that the chain is contiguous.
    private mutating func chain(_ given: [JSONPath.Step]) -> Int? {
      var own: [Step] = []
      for source in given {
        guard takePart(), let compiled = step(source) else { return nil }
        own.append(compiled)
      }
      steps += own + [.end]
      return steps.count - own.count - 1
    }

    private mutating func step(_ step: JSONPath.Step) -> Step? {
      switch step {
      case .member(let key): return .member(key: add(.string(key)))
      case .allMembers: return .allMembers
      case .allElements: return .allElements
      case .elements(let ranges):
        guard ranges.count == 1, let first = Self.index(ranges[0].first),
          let last = Self.index(ranges[0].last ?? ranges[0].first)
        else { return nil }
        return .elements(first: first, last: last)
      case .filter(let predicate): return test(predicate).map(Step.filter)
      case .descendants, .method, .dateTime, .decimal, .conversion: return nil
      }
    }

    private static func index(_ expression: JSONPath.Expression) -> Int? {
      if case .last = expression { return .max }
      guard case .literal(let literal) = expression else { return nil }
      return Int32(String(utf8: literal.text)).map(Int.init)
    }

    private mutating func test(_ predicate: JSONPath.Predicate) -> Int? {
      guard takePart() else { return nil }
      let compiled: Test
      switch predicate {
      case .junction(let left, let right, let isAnd):
        guard let first = test(left), let second = test(right) else { return nil }
        compiled = .junction(first, second, isAnd: isAnd)
      case .not(let inner):
        guard let position = test(inner) else { return nil }
        compiled = .not(position)
      case .exists(let expression):
        guard let items = operand(expression) else { return nil }
        compiled = .exists(items)
      case .comparison(let left, let relation, let right):
        guard let first = operand(left), let second = operand(right) else { return nil }
        compiled = .comparison(first, relation, second)
      case .isUnknown, .startsWith, .matches: return nil
      }
      tests.append(compiled)
      return tests.count - 1
    }
  }
}
