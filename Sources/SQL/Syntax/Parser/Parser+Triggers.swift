import FSCPgQuery
import FSSQLTypes

// The statements about triggers.

extension Parser {
  /// Returns nil if the statement is about something else.
  static func triggerCommand(_ node: PgQuery__Node) throws -> Syntax.TriggerCommand? {
    let trigger = PG_QUERY__OBJECT_TYPE__OBJECT_TRIGGER
    switch node.node_case {
    case PG_QUERY__NODE__NODE_CREATE_TRIG_STMT: return .create(try createTrigger(node.create_trig_stmt.pointee))
    case PG_QUERY__NODE__NODE_DROP_STMT where node.drop_stmt.pointee.remove_type == trigger:
      let drop = node.drop_stmt.pointee
      let path = try items(nodes(drop.n_objects, drop.objects).first).map(word)
      return .drop(path.last ?? "", on: try name(Array(path.dropLast())), ifExists: drop.missing_ok != 0)
    case PG_QUERY__NODE__NODE_RENAME_STMT where node.rename_stmt.pointee.rename_type == trigger:
      let rename = node.rename_stmt.pointee
      return .rename(string(rename.subname) ?? "", on: try name(rename.relation), to: string(rename.newname) ?? "")
    case PG_QUERY__NODE__NODE_COMMENT_STMT where node.comment_stmt.pointee.objtype == trigger:
      let comment = node.comment_stmt.pointee
      let path = try items(comment.object).map(word)
      return .comment(path.last ?? "", on: try name(Array(path.dropLast())), string(comment.comment))
    default: return nil
    }
  }

  private static func createTrigger(_ create: PgQuery__CreateTrigStmt) throws -> Syntax.Trigger {
    var transitions: [Syntax.Trigger.Transition] = []
    for node in nodes(create.n_transition_rels, create.transition_rels) {
      let item = node.pointee.trigger_transition.pointee
      guard item.is_table != 0 else { throw unsupported("naming a row in REFERENCING") }
      transitions.append(Syntax.Trigger.Transition(name: string(item.name) ?? "", isNew: item.is_new != 0))
    }
    let constraint = Syntax.Trigger.Constraint(
      isDeferrable: create.deferrable != 0, isInitiallyDeferred: create.initdeferred != 0,
      referencedTable: try create.constrrel.map { try name($0) })
    let timing = TriggerTiming.allCases.first { $0.bit == create.timing } ?? .after
    let events = TriggerEvent.allCases.filter { $0.bit & create.events != 0 }
    return Syntax.Trigger(
      name: string(create.trigname) ?? "", relation: try name(create.relation), timing: timing, events: events,
      columns: try words(create.n_columns, create.columns), isForEachRow: create.row != 0,
      condition: try optionalExpression(create.when_clause),
      function: try name(words(create.n_funcname, create.funcname)), arguments: try words(create.n_args, create.args),
      transitions: transitions, constraint: create.isconstraint != 0 ? constraint : nil, replaces: create.replace != 0)
  }

  /// Returns nil unless an action of ALTER TABLE enables or disables triggers.
  static func triggerModeChange(_ change: PgQuery__AlterTableCmd) -> Syntax.TableChange? {
    let named = Syntax.TriggerSelection.named(string(change.name) ?? "")
    switch change.subtype {
    case PG_QUERY__ALTER_TABLE_TYPE__AT_EnableTrig: return .setTriggerMode(named, .origin)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_EnableAlwaysTrig: return .setTriggerMode(named, .always)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_EnableReplicaTrig: return .setTriggerMode(named, .replica)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DisableTrig: return .setTriggerMode(named, .disabled)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_EnableTrigAll: return .setTriggerMode(.all, .origin)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DisableTrigAll: return .setTriggerMode(.all, .disabled)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_EnableTrigUser: return .setTriggerMode(.user, .origin)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DisableTrigUser: return .setTriggerMode(.user, .disabled)
    default: return nil
    }
  }
}
