import FSSQLTypes

/// The name of a rewrite, an access method or a join method of the optimizer (Docs/Decisions/0177).
///
/// A statement has the same result without any of them. The raw values appear in `filestore.disabled_rules` and `EXPLAIN (RULES)`.
package enum OptimizerRule: String, CaseIterable, Sendable {
  // MARK: Logical rewrites

  case literalLists = "literal_lists"
  case inlineScalarFunction = "inline_scalar_function"
  case inlineSetFunction = "inline_set_function"
  case inlineCommonTable = "inline_common_table"
  case pruneUnusedResults = "prune_unused_results"
  case removeLeftJoin = "remove_left_join"
  case leftJoinToAntiJoin = "left_join_to_anti_join"
  case reduceOuterJoin = "reduce_outer_join"
  case subqueryAsList = "subquery_as_list"
  case runSubqueryOnce = "run_subquery_once"
  case subqueryToSemiJoin = "subquery_to_semi_join"
  case subqueryToGroupedJoin = "subquery_to_grouped_join"
  case pullUpJoin = "pull_up_join"
  case pullUpLateral = "pull_up_lateral"
  case foldSingleRow = "fold_single_row"
  case deriveConstants = "derive_constants"
  case evaluateStableOnce = "evaluate_stable_once"
  case hashCorrelatedRows = "hash_correlated_rows"

  // MARK: Pushdown of conditions

  case pushIntoComputedColumn = "push_into_computed_column"
  case pushIntoGroups = "push_into_groups"
  case pushIntoWindow = "push_into_window"
  case pushIntoDistinct = "push_into_distinct"
  case pushIntoSetOperation = "push_into_set_operation"
  case pushIntoProjectSet = "push_into_project_set"

  // MARK: Joins

  case reorderOuterJoins = "reorder_outer_joins"
  case distinctSemiJoin = "distinct_semi_join"
  case hashLeftInput = "hash_left_input"
  case parameterizedScan = "parameterized_scan"
  case subplanLookup = "subplan_lookup"
  case orderedJoin = "ordered_join"
  case fastStartJoin = "fast_start_join"
  case batchLateralKeys = "batch_lateral_keys"

  // MARK: Orders and limits

  case incrementalSort = "incremental_sort"
  case mergeAppend = "merge_append"
  case sortedGrouping = "sorted_grouping"
  case minMaxByIndex = "min_max_by_index"
  case limitBelowJoin = "limit_below_join"
  case limitPerListValue = "limit_per_list_value"
  case limitFromRank = "limit_from_rank"
  case deferProjections = "defer_projections"
  case expandFunctionInPlace = "expand_function_in_place"

  // MARK: Access paths

  case nullKey = "null_key"
  case booleanKey = "boolean_key"
  case patternPrefix = "pattern_prefix"
  case orToList = "or_to_list"
  case orToRanges = "or_to_ranges"
  case listProduct = "list_product"
  case indexUnion = "index_union"
  case indexIntersection = "index_intersection"
  case skipScan = "skip_scan"
  case nearestFirst = "nearest_first"

  // MARK: Parameters and estimates

  case parameterConditions = "parameter_conditions"
  case parameterIndexes = "parameter_indexes"
}

/// A set of rules, with one bit for each.
package struct RuleSet: OptionSet, Sendable {
  package let rawValue: UInt128

  package init(rawValue: UInt128) { self.rawValue = rawValue }

  /// An enum without payloads is stored as the position of its case.
  package init(_ rule: OptimizerRule) { rawValue = 1 << UInt128(unsafeBitCast(rule, to: UInt8.self)) }

  /// The members, in the order of their declaration.
  package var rules: [OptimizerRule] { OptimizerRule.allCases.filter { contains(RuleSet($0)) } }
}
