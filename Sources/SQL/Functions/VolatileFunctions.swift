/// What has to precede a call of a volatile built-in function. A function that neither list names gets both precautions.
enum VolatileFunctions {
  /// The functions that may run while a routine's locks are pending. Any other one may observe time or other sessions, or have
  /// an effect that a rollback does not undo (Docs/Internals/Locks.md).
  private static let passPendingLocks = [
    "nextval", "currval", "lastval", "random", "gen_random_uuid", "uuid_generate_v4", "uuidv4", "pg_notify",
  ]

  /// The functions after which a statement can still be planned and run again (Docs/Decisions/0254). These are the common
  /// defaults of columns. Checking the plan before each of them would cost an INSERT a round trip.
  private static let withoutEffect = [
    "nextval", "currval", "lastval", "random", "random_normal", "gen_random_uuid", "gen_random_bytes", "gen_salt",
    "uuid_generate_v1", "uuid_generate_v1mc", "uuid_generate_v4", "uuidv4", "uuidv7", "clock_timestamp", "timeofday",
  ]

  /// Returns the body with the precautions that the function needs.
  static func guarding(_ body: Function.Body, named name: String) -> Function.Body {
    let awaitsLocks = !passPendingLocks.contains(name)
    let hasEffect = !withoutEffect.contains(name)
    guard awaitsLocks || hasEffect else { return body }
    @Sendable func prepare(_ context: any FunctionContext) throws {
      if awaitsLocks { try context.awaitLocks() }
      if hasEffect { try context.beginEffect() }
    }
    switch body {
    case .scalar(let scalar):
      return .scalar { call in
        try prepare(call.context)
        return try scalar(call)
      }
    case .rows(let fields, let start):
      return .rows(fields: fields) { call in
        try prepare(call.context)
        return try start(call)
      }
    case .aggregate, .window: return body
    }
  }
}
