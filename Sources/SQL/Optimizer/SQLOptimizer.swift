// SQLOptimizer: rewrites a plan of SQLPlanner into a cheaper one with the same result (Docs/Internals/Planning.md).
//
// `Optimizer` first applies the rewrites that need no estimates. `PhysicalPlanner` then walks the tree from the top. It carries the
// conditions that rows must satisfy and a `PlanGoal`, the order and the number of rows that the consumer wants. Each operation passes on
// what it can, and picks the cheapest of its alternatives on the way back up.
//
//     limit 25                      goal: 25 rows
//       sort by o.created_at        goal: 25 rows by created_at; the sort disappears if its input has that order
//         join                      starts with `o`, and plans `c` again with the condition id = ANY (batch keys)
//           scan o                  chooses the index on created_at
//           scan c                  chooses the primary key
//
// - Parameters/: the rules that use the values of parameters.
// - Rules/: the logical rules, the removal of unused columns and joins, and the rules that push conditions down.
// - Subqueries/: turns subqueries into joins or lists, and hashes the rows of those that remain correlated.
// - Physical/: the walk over the tree, and security barriers.
// - Access/: chooses the indexes and ranges of a scan. A partition's scan is planned only when the executor reaches it.
// - Joins/: the search for the order and the methods of joins.
// - Ordering/: derives goals, finds the order of a plan, and lets limits end work early.
// - Hints/: narrows the choice of accesses and joins to what a statement's hints ask for.
// - Estimates/: row counts from statistics, and costs.
// - Pushdown/: compiles the filters and aggregates that shards can compute.
// - SystemTables/: finds the rows of system tables by their keys.
//
// Invariants, besides those of SQLPlanner:
//
// 1. A statement has the same result with any `OptimizerRule` turned off.
// 2. A goal, an estimate or a hint affects only the choice between correct plans.
// 3. Only `SecurityBarrier` moves a condition below a policy or a security barrier, or into the filter of a scan below one.
// 4. A statement that locks rows rechecks a changed row against its original conditions.
// 5. A plan that is correct only for some literals or parameters records that with `LiteralTracker`.
// 6. A node uses only columns that its inputs or an enclosing node supply (`PlanValidator`).
