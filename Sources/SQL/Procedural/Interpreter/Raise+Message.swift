import FSSQLTypes

extension ProceduralStatement.Raise {
  /// Evaluates the arguments and the options, and returns the error or the notice.
  func message(_ frame: VariableFrame) throws -> SQLError {
    // Never iterated.
    var fields: [Option: String] = [:]
    fields[.errcode] = condition
    fields[.message] = try formatted(frame)
    for (option, value) in options {
      guard let text = try value.string(frame) else {
        throw SQLError(.nullValueNotAllowed, "RAISE statement option cannot be null")
      }
      guard fields.updateValue(String(utf8: text), forKey: option) == nil else {
        throw SQLError(.syntaxError, "RAISE option already specified: \(option.rawValue.uppercased())")
      }
    }
    var state = try fields[.errcode].map { try ErrorCondition.state(code: $0) ?? ErrorCondition.states(named: $0)[0] }
    if state == .successfulCompletion { state = nil }
    var message = SQLError(
      state ?? defaultState, fields[.message] ?? fields[.errcode] ?? defaultState.code, detail: fields[.detail],
      hint: fields[.hint])
    message.severity = SQLError.Severity(rawValue: level.rawValue.uppercased()) ?? .error
    message.column = fields[.column]
    message.constraint = fields[.constraint]
    message.dataType = fields[.datatype]
    message.table = fields[.table]
    message.schema = fields[.schema]
    message.routine = SQLError.raiseRoutine
    return message
  }

  private var defaultState: SQLState {
    level == .exception ? .raiseException : level == .warning ? .warning : .successfulCompletion
  }

  private func formatted(_ frame: VariableFrame) throws -> String? {
    guard var text = pieces.first else { return nil }
    for (argument, piece) in zip(arguments, pieces.dropFirst()) {
      text += try argument.string(frame) ?? Array("<NULL>".utf8)
      text += piece
      try SQLLimits.checkLength(text.count)
    }
    try frame.count(work: 32 + text.count / 16)
    return String(utf8: text)
  }
}
