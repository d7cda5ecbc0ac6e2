import FSEncoding
import FSPrimitives

/// A size or a switch on which no answer of a node may depend, and the unusual values that tests give it (Docs/Decisions/0292).
package struct TestConstant: Sendable {
  /// What a constant changes. A test that observes such a thing keeps the defaults of the whole group.
  package enum Group: String, CaseIterable, Sendable {
    /// The plans that the optimizer chooses, and their reuse.
    case plans
    /// How plans run: batches, spills, kernels, threads, and the requests that they send.
    case execution
    /// The commands, messages and pages with which the nodes store and replicate rows.
    case storage
  }

  package let name: String
  package let group: Group
  /// None of them is the default. A switch has the value 0 if it is off, and 1 if it is on.
  package let choices: [Int]
  /// If a seed changes the group, it changes this constant once in so many times.
  package let rarity: UInt64

  package init(_ name: String, _ group: Group, choices: [Int], rarity: UInt64 = 2) {
    precondition(!choices.isEmpty, "a constant has a value to choose")
    self.name = name
    self.group = group
    self.choices = choices
    self.rarity = rarity
  }

  /// Returns nil if the seed leaves the default. The result does not depend on which other constants exist.
  func value(forSeed seed: UInt64) -> Int? {
    var random = Self.random(for: name, seed: seed)
    guard Self.groups(changedBy: seed).contains(group), random.chance(1, outOf: rarity) else { return nil }
    return choices[Int(random.below(UInt64(choices.count)))]
  }

  /// Some seeds leave out a group, because its constants can hide the code that those of another would reach.
  private static func groups(changedBy seed: UInt64) -> [Group] {
    let chosen = Group.allCases.filter { group in
      var random = Self.random(for: group.rawValue, seed: seed)
      return random.chance(3, outOf: 4)
    }
    return chosen.isEmpty ? Group.allCases : chosen
  }

  private static func random(for name: String, seed: UInt64) -> SeededRandom {
    let hash: UInt64 = Array(name.utf8).withUnsafeBytes { stableHash($0) }
    return SeededRandom(seed: hash ^ seed)
  }
}

/// A constant, and its place in the settings `Target`.
package struct BoundConstant<Target>: Sendable {
  package let constant: TestConstant
  fileprivate let assign: @Sendable (inout Target, Int) -> Void

  package init(
    _ name: String, _ group: TestConstant.Group, _ choices: [Int], rarity: UInt64 = 2,
    assign: @escaping @Sendable (inout Target, Int) -> Void
  ) {
    constant = TestConstant(name, group, choices: choices, rarity: rarity)
    self.assign = assign
  }
}

/// The constants of a node that differ from their defaults.
package struct TestConstants: Sendable, CustomStringConvertible {
  /// Iterated only after sorting.
  private var values: [String: Int] = [:]

  package init() {}

  /// Parses a list such as `7,plans=default,batch-rows=3`. Each item changes the result of those before it.
  ///
  ///     SEED           draws all constants
  ///     NAME=NUMBER    sets one constant
  ///     NAME=default   restores the default of a constant, or of a group
  package init(_ text: String, known: [TestConstant]) throws(ConfigurationError) {
    for item in text.split(separator: ",") {
      let parts = item.split(separator: "=", omittingEmptySubsequences: false).map { String($0) }
      if let seed = UInt64(item) {
        for constant in known { values[constant.name] = constant.value(forSeed: seed) }
      } else if parts.count == 2 {
        try set(parts[0], to: parts[1], known: known)
      } else {
        throw ConfigurationError("\"\(item)\" is not a seed, NAME=NUMBER or NAME=default")
      }
    }
  }

  private mutating func set(_ name: String, to text: String, known: [TestConstant]) throws(ConfigurationError) {
    let named = known.filter { $0.name == name || $0.group.rawValue == name }
    guard let first = named.first else {
      let names = TestConstant.Group.allCases.map(\.rawValue) + known.map(\.name)
      throw ConfigurationError("\"\(name)\" is unknown; the groups and constants are \(names.joined(separator: ", "))")
    }
    if text == "default" {
      for constant in named { values[constant.name] = nil }
      return
    }
    guard first.name == name else { throw ConfigurationError("the group \(name) accepts only the value default") }
    let minimum = first.choices.min() ?? 0
    guard let value = Int(text), value >= minimum else {
      throw ConfigurationError("\(name) must be default, or a number of at least \(minimum)")
    }
    values[name] = value
  }

  package var isEmpty: Bool { values.isEmpty }

  /// A list from which `init` makes the same constants.
  package var description: String {
    values.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: ",")
  }

  /// Assigns those of the constants that have a value.
  package func apply<Target>(_ constants: [BoundConstant<Target>], to target: inout Target) {
    for bound in constants {
      if let value = values[bound.constant.name] { bound.assign(&target, value) }
    }
  }
}
