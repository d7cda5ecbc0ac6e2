import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes
import FSTables

/// Evaluates an expression that uses no columns, parameters or subqueries.
package typealias ConstantEvaluator = (Expression) throws -> Datum

/// What the binder and the optimizer need of the statement for which they work. It gives no access to rows or locks.
package protocol PlanningContext: FunctionContext {
  /// The database of the current transaction.
  var database: DatabaseDescriptor { get }
  /// The locale of the database on which the session is working, and whether it has an `order`.
  var locale: TextLocale { get }
  var sortsWithICU: Bool { get }
  /// Resolves names with the cached catalog, which may be out of date.
  var cachedNames: NameResolver { get }
  /// All functions that a statement can name.
  var functions: FunctionTable { get }
  /// The default of an identity column. Its argument is the sequence.
  var nextIdentity: Function { get }
  var disabledMethods: PlanMethods { get }
  var disabledRules: RuleSet { get }
  /// Whether the transaction reads under `filestore.as_of`. A plan is valid only for the value with which it was made.
  var readsPast: Bool { get }
  /// The cluster's version as far as the node knows it. It never decreases, so a plan may rely on it.
  var clusterVersion: ClusterVersion { get }
  /// Whether the optimizer checks each of its plans. Only tests set this.
  var validatesPlans: Bool { get }
  /// Takes a cursor's name and a table's OID, and returns the stored key of the cursor's current row.
  var currentRowKey: Function { get }
  var systemColumns: SystemColumnFunctions { get }
  var routineInvoker: any RoutineInvoker { get }
  /// Whether the session's authority tests the authors of code. A plan is valid only for the value with which it was made.
  var testsCode: Bool { get }

  /// Returns the OIDs of a table's policies that apply to a role, or nil if it is exempt. A nil role is the current one. Throws
  /// 42501 if the role is not exempt and `row_security` is off.
  func policies(of table: TableDescriptor, for role: String?) throws -> [OID]?
  /// Like those of `TypeContext`, but with this catalog and search path instead of the session's.
  func oid(named name: String, as type: SQLType, using names: NameResolver) throws -> OID
  func name(of oid: OID, as type: SQLType, using names: NameResolver) throws -> String?
  /// Throws 55000 unless the cluster has been finalized at `version` or later.
  func require(_ version: ClusterVersion, for feature: String) throws
  /// Whether the current role is a superuser. It may have to read the access policy.
  func isSuperuser() throws -> Bool
  /// Returns the executor's evaluator, so that a folded constant has the value that execution would give it.
  func makeConstantEvaluator() -> ConstantEvaluator
}
