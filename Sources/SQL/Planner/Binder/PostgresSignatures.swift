import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

// Relates FileStore's functions to the signatures that PostgreSQL has built in.

extension PostgresBuiltins {
  /// Resolves a call of a function or an operator among PostgreSQL's signatures. Returns no candidate if none fits, and
  /// several if the call is ambiguous.
  static func resolve(_ name: String, _ arguments: [SQLType]) -> [Overloads<PostgresSignature>.Candidate] {
    let operators = operators(named: name).map(\.signature)
    let candidates = (operators + functions(named: name).map(\.signature)).compactMap { signature in
      signature.parameters(for: arguments).map {
        Overloads<PostgresSignature>.Candidate(function: signature, parameters: $0)
      }
    }
    // A variadic signature gives way to an ordinary one with the same parameters.
    let distinct = candidates.filter { candidate in
      candidate.function.variadic == 0
        || !candidates.contains { $0.function.variadic == 0 && $0.parameters == candidate.parameters }
    }
    var overloads = Overloads(candidates: distinct, arguments: arguments, isOperator: !operators.isEmpty)
    return overloads.resolve()
  }
}

extension FunctionTable {
  /// Whether the function table has the signature, or one that accepts its types and has its result.
  package func implements(_ name: String, _ signature: PostgresSignature) -> Bool {
    let functions = named(name)
    let declared = signature.variadic == 0 ? signature.inputs : signature.inputs.dropLast() + [signature.variadic]
    let inputs = declared.compactMap(SQLType.init(representing:))
    guard !functions.isEmpty, inputs.count == declared.count, let result = SQLType(representing: signature.result)
    else { return false }
    if functions.contains(where: { $0.parameters == inputs && $0.result == result }) { return true }
    let arguments = inputs.map(Self.example)
    var overloads = Overloads(name: name, arguments: arguments, in: self)
    let candidates = overloads.resolve()
    return candidates.count == 1 && (try? candidates[0].concreteTypes(arguments).result) == Self.example(of: result)
  }

  /// Returns the implemented operator that computes one of PostgreSQL's functions, such as `||` for `textcat`.
  func symbol(ofFunction oid: OID) -> String? {
    PostgresBuiltins.operators.first { $0.function == oid && implements($0.name, $0.signature) }?.name
  }

  /// Returns a concrete type for a polymorphic one.
  private static func example(of type: SQLType) -> SQLType {
    switch type {
    case .any, .anyElement, .anyNonArray, .anyCompatible: .text
    case .anyArray, .anyCompatibleArray: .textArray
    default: type
    }
  }
}
