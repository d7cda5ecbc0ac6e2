import FSSQLSyntax
import FSSQLTypes

/// The built-in procedures that start and control online rewrites (Docs/Operating/Rewrites.md).
///
/// No stored definition can refer to one, because a standard body cannot contain CALL.
package enum RewriteProcedure: String, CaseIterable, Sendable {
  case rewrite = "fs_rewrite"
  case distribute = "fs_distribute"
  case undistribute = "fs_undistribute"
  case splitGroup = "fs_split_group"
  case isolate = "fs_isolate"
  case pause = "fs_pause_rewrite"
  case resume = "fs_resume_rewrite"
  case cancel = "fs_cancel_rewrite"

  private typealias Parameter = RoutineDescriptor.Parameter

  /// After the OIDs of FileStore's own functions.
  private static let firstOID: OID = 15_500

  /// Returns nil for any other routine.
  package init?(_ routine: RoutineDescriptor) {
    guard routine.schema == SchemaDescriptor.system.oid, routine.extensionOID == nil, routine.kind == .procedure
    else { return nil }
    self.init(rawValue: routine.name)
  }

  /// Whether the procedure creates a job, and returns the row `(job, plan)`.
  package var startsJob: Bool { ![.pause, .resume, .cancel].contains(self) }

  package var descriptor: RoutineDescriptor {
    var routine = RoutineDescriptor(
      oid: Self.firstOID + OID(Self.allCases.prefix { $0 != self }.count), schema: SchemaDescriptor.system.oid,
      name: rawValue, owner: Role.administratorName, kind: .procedure, language: .c, source: rawValue)
    routine.parameters = ownParameters + (startsJob ? Self.commonParameters : [])
    if startsJob { routine.result = .record }
    return routine
  }

  private var ownParameters: [Parameter] {
    let relation = Self.parameter("relation", .regclass)
    let relations = Self.parameter("relations", SQLType.text.array ?? .anyArray)
    let job = Self.parameter("job", .int8)
    switch self {
    case .rewrite: return [relation, Self.parameter("actions", .text, default: "''")]
    case .distribute:
      return [
        relations, Self.parameter("by", .text, default: "NULL"), Self.parameter("groups", .int4, default: "NULL"),
      ]
    case .undistribute: return [relations]
    case .splitGroup:
      return [relation, Self.parameter("remainder", .int4), Self.parameter("modulus", .int4, default: "NULL")]
    case .isolate: return [relation, Self.parameter("value", .text)]
    case .pause: return [job]
    case .resume: return [job, Self.wait] + Self.holdParameters
    case .cancel: return [job, Self.wait]
    }
  }

  private static var wait: Parameter { parameter("wait", .bool, default: "true") }

  private static var holdParameters: [Parameter] {
    [parameter("pause_before", .text, default: "NULL"), parameter("pause_after_rows", .int8, default: "NULL")]
  }

  /// CALL needs no argument for an INOUT parameter that has a default, unlike for an OUT parameter.
  private static var commonParameters: [Parameter] {
    let results = [
      parameter("job", .int8, default: "NULL", mode: .inputOutput),
      parameter("plan", .jsonb, default: "NULL", mode: .inputOutput),
    ]
    return [wait, parameter("dry_run", .bool, default: "false")] + holdParameters + results
  }

  private static func parameter(
    _ name: String, _ type: SQLType, default text: String? = nil, mode: ParameterMode = .input
  ) -> Parameter {
    var parameter = Parameter(name: name, mode: mode, type: type)
    parameter.defaultValue = text.map { StoredExpression(text: $0) }
    return parameter
  }
}
