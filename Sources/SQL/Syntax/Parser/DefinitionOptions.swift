import FSCPgQuery
import FSSQLTypes

/// The options of CREATE AGGREGATE or CREATE OPERATOR. Reading one removes it, so that unknown ones remain.
struct DefinitionOptions {
  private var options: [PgQuery__DefElem]

  init(_ count: Int, _ list: Parser.NodeList) {
    options = Parser.nodes(count, list).map { $0.pointee.def_elem.pointee }
  }

  var remaining: [String] { options.map { Parser.string($0.defname) ?? "" } }

  /// Obsolete spellings end with a 1.
  mutating func take(_ key: String) -> PgQuery__DefElem? {
    let spellings: [String?] = [key, key + "1"]
    let option = options.last { spellings.contains(Parser.string($0.defname)) }
    options.removeAll { spellings.contains(Parser.string($0.defname)) }
    return option
  }

  private mutating func value(_ key: String) throws -> Parser.Node? {
    guard let option = take(key) else { return nil }
    guard let value = option.arg else { throw SQLError(.syntaxError, "\(key) requires a parameter") }
    return value
  }

  mutating func word(_ key: String) throws -> String? { try value(key).map(Parser.word) }
  mutating func type(_ key: String) throws -> Syntax.TypeName? { try value(key).map(Self.typeName) }

  /// Ignores a list of types after the name.
  mutating func name(_ key: String) throws -> Syntax.Name? {
    guard let value = try value(key) else { return nil }
    guard value.pointee.node_case == PG_QUERY__NODE__NODE_TYPE_NAME else { return try Self.typeName(value).name }
    return try Parser.name(Parser.words(value.pointee.type_name.pointee.n_names, value.pointee.type_name.pointee.names))
  }

  mutating func flag(_ key: String) throws -> Bool {
    guard let option = take(key) else { return false }
    guard let isOn = TextFormat.boolean(try Parser.items(option.arg).first.map(Parser.word) ?? "on") else {
      throw SQLError(.syntaxError, "\(key) requires a Boolean value")
    }
    return isOn
  }

  /// The grammar reads the name of a function as that of a type.
  static func typeName(_ value: Parser.Node) throws -> Syntax.TypeName {
    guard value.pointee.node_case == PG_QUERY__NODE__NODE_TYPE_NAME else {
      return Syntax.TypeName(name: try Parser.name(Parser.items(value).map(Parser.word)))
    }
    guard value.pointee.type_name.pointee.setof == 0 else { throw SQLError.invalidRoutine("SETOF is not allowed here") }
    return try Parser.typeName(value.pointee.type_name)
  }

  /// Reads one implementation of an aggregate: the ordinary one, or with the prefix `m` the one for moving frames.
  mutating func aggregate(prefix: String) throws -> Syntax.Aggregate {
    guard let state = try type(prefix + "stype"), let transition = try name(prefix + "sfunc") else {
      throw SQLError.invalidRoutine("aggregate \(prefix)stype and \(prefix)sfunc must be specified")
    }
    var aggregate = Syntax.Aggregate(stateType: .named(state), transition: transition)
    aggregate.finalFunction = try name(prefix + "finalfunc")
    aggregate.passesInputsToFinal = try flag(prefix + "finalfunc_extra")
    aggregate.initialValue = try word(prefix + "initcond")
    if let text = try word(prefix + "sspace") {
      guard let bytes = Int32(text) else { throw SQLError(.syntaxError, "\(prefix)sspace requires an integer value") }
      aggregate.stateBytes = bytes
    }
    if let text = try word(prefix + "finalfunc_modify") {
      guard let effect = FinalEffect(rawValue: text) else {
        throw SQLError(.syntaxError, "\(prefix)finalfunc_modify must be READ_ONLY, SHAREABLE, or READ_WRITE")
      }
      aggregate.finalEffect = effect
    }
    return aggregate
  }
}
