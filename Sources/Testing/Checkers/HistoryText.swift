import FSPrimitives

// A history as text, so that programs in other languages can have theirs checked by `simulate --check-history`.
// Each line is one operation, with fields that are separated by spaces:
//
//     CLIENT KEY INVOKED RETURNED CALL -> OUTCOME
//     2 k1 140 190 put 5 if-version 27 -> replaced 30
//
//     CALL        get | put VALUE [CONDITION] | delete [CONDITION]
//     CONDITION   if-absent | if-present | if-version VERSION
//     OUTCOME     found VALUE VERSION | not-found | created VERSION | replaced VERSION | deleted
//                 | condition-failed VERSION | condition-failed absent | failed | unknown

extension Operation {
  /// Parses one line of a history. Returns nil if it is malformed.
  package init?(id: Int, line: String) {
    let words = line.split(separator: " " as Character).map { String($0) }
    guard let arrow = words.lastIndex(of: "->"), arrow > 4, let client = UInt32(words[0]),
      let invoked = UInt64(words[2]), let returned = UInt64(words[3]), invoked <= returned,
      let call = Call(Array(words[4..<arrow])), let outcome = Outcome(Array(words[(arrow + 1)...]))
    else { return nil }
    self.init(id: id, client: client, key: words[1], call: call, invoked: invoked, returned: returned, outcome: outcome)
  }
}

private func version(_ word: String) -> Timestamp? { UInt64(word).map { Timestamp($0) } }

extension Condition {
  fileprivate init?(_ words: [String]) {
    switch (words.first ?? "", words.count) {
    case (_, 0): self = .always
    case ("if-absent", 1): self = .ifAbsent
    case ("if-present", 1): self = .ifPresent
    case ("if-version", 2):
      guard let wanted = version(words[1]) else { return nil }
      self = .ifVersion(wanted)
    default: return nil
    }
  }
}

extension Call {
  fileprivate init?(_ words: [String]) {
    switch (words.first ?? "", words.count) {
    case ("get", 1): self = .get
    case ("put", 2...):
      guard let value = UInt64(words[1]), let condition = Condition(Array(words[2...])) else { return nil }
      self = .put(value: value, condition)
    case ("delete", _):
      guard let condition = Condition(Array(words[1...])) else { return nil }
      self = .delete(condition)
    default: return nil
    }
  }
}

extension Outcome {
  fileprivate init?(_ words: [String]) {
    switch (words.first ?? "", words.count, words.last.flatMap(version)) {
    case ("failed", 1, _): self = .failed
    case ("unknown", 1, _): self = .unknown
    case ("not-found", 1, _): self = .ok(.notFound)
    case ("deleted", 1, _): self = .ok(.deleted)
    case ("created", 2, let assigned?): self = .ok(.created(version: assigned))
    case ("replaced", 2, let assigned?): self = .ok(.replaced(version: assigned))
    case ("condition-failed", 2, let current?): self = .ok(.conditionFailed(.version(current)))
    case ("condition-failed", 2, nil) where words[1] == "absent": self = .ok(.conditionFailed(.absent))
    case ("found", 3, let current?):
      guard let value = UInt64(words[1]) else { return nil }
      self = .ok(.found(value: value, version: current))
    default: return nil
    }
  }
}
