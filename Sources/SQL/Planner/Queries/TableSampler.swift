import FSEncoding
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Binds TABLESAMPLE as a condition. A row is in the sample if a uniform number is below the fraction. With REPEATABLE that number
/// is a hash of the seed and the row's key. Tables have no pages, so SYSTEM chooses single rows too.
enum TableSampler {
  private static let fraction = Function(
    "sample_fraction", [.float4], .float8, .acceptsNull,
    .scalar { call in
      guard !call[0].isNull, (0...100).contains(call[0].float) else {
        throw SQLError(SQLState("2202H"), "sample percentage must be between 0 and 100")
      }
      return .float(call[0].float / 100)
    })

  private static let position = Function(
    "sample_position", [.float8, .bytea], .float8, .acceptsNull,
    .scalar { call in
      guard !call[0].isNull else {
        throw SQLError(SQLState("2202G"), "TABLESAMPLE REPEATABLE parameter cannot be null")
      }
      let hash: UInt64 = call[1].bytes.withUnsafeBytes { stableHash($0, seed: call[0].float.bitPattern) }
      return .float(Double(hash >> 11) * 0x1p-53)
    })

  /// `scope` has the items to the left of the table.
  static func sample(_ source: BoundSource, by syntax: Syntax.TableSample, in scope: Scope, _ binder: Binder) throws
    -> BoundSource
  {
    let method = syntax.method
    guard let scan = source.ranges[0].scan else {
      throw SQLError(.featureNotSupported, "TABLESAMPLE clause can only be applied to tables and materialized views")
    }
    guard ["bernoulli", "system"].contains(method.name), method.schema ?? "pg_catalog" == "pg_catalog" else {
      throw SQLError(.undefinedObject, "tablesample method \(method.description) does not exist", at: method.location)
    }
    guard syntax.arguments.count == 1 else {
      throw SQLError(SQLState("2202H"), "tablesample method \(method.name) requires 1 argument", at: method.location)
    }
    func argument(_ syntax: Syntax.Expression, as type: SQLType) throws -> Expression {
      let value = try binder.require(binder.bind(syntax, in: scope, clause: .sample), toBe: type, in: "TABLESAMPLE")
      guard value.isVolatile else { return value }
      // A subquery is evaluated once, and not for each row.
      let query = try binder.materialize(BoundQuery(plan: .unit, outputs: [Output(name: "", value: value)]))
      return Expression(.subquery(Subquery(.scalar, query.plan, columns: query.columns)), type: type)
    }
    let limit = Expression(.call(fraction), [try argument(syntax.arguments[0], as: .float4)], type: .float8)
    let repeatable: Expression? = try syntax.seed.map {
      Expression(.call(position), [try argument($0, as: .float8), binder.reference(scan.keyColumn)], type: .float8)
    }
    var result = source
    result.plan = source.plan.filtered(by: [try binder.call("<", [repeatable ?? binder.call("random", []), limit])])
    return result
  }
}
