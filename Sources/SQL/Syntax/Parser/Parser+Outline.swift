import FSCPgQuery
import FSSQLTypes

extension Parser {
  /// What a text uses, as far as that is known without binding it.
  package struct Outline {
    /// The name of one feature that the grammar of PostgreSQL 15 lacks.
    package var newerSyntax: String?
    package var calls: [(name: Syntax.Name, argumentCount: Int)] = []
    /// The targets of casts.
    package var types: [Syntax.Name] = []
    /// The values of the string constants.
    package var strings: [[UInt8]] = []
  }

  /// Throws like `parse`.
  package static func outline(of text: [UInt8]) throws -> Outline {
    let tree = try tree(of: text)
    defer { tree.free() }
    var outline = Outline(newerSyntax: NewerSyntax.find(in: tree, of: text))
    try tree.walk(nodes: { node in
      if node.pointee.node_case == PG_QUERY__NODE__NODE_FUNC_CALL {
        let call = node.pointee.func_call.pointee
        outline.calls.append((try name(words(call.n_funcname, call.funcname).suffix(2)), call.n_args))
      } else if node.pointee.node_case == PG_QUERY__NODE__NODE_TYPE_CAST {
        let type = node.pointee.type_cast.pointee.type_name.pointee
        outline.types.append(try name(words(type.n_names, type.names).suffix(2)))
      } else if node.pointee.node_case == PG_QUERY__NODE__NODE_A_CONST,
        case let constant = node.pointee.a_const.pointee,
        constant.val_case == PG_QUERY__A__CONST__VAL_SVAL
      {
        outline.strings.append(bytes(constant.sval.pointee.sval))
      }
    })
    return outline
  }
}
