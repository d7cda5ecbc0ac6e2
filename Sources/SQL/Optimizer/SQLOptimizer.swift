// SQLOptimizer: rewrites a plan of SQLPlanner into a cheaper one with the same result. The invariants of SQLPlanner apply.
//
// `Optimizer` turns subqueries into joins (`Decorrelator`), removes unused columns, folds constants, and pushes conditions toward
// the scans. It then chooses an index for each scan (`AccessChooser`), and an order and an algorithm for the joins (`JoinPlanner`),
// by the `Cost` of the rows that `Estimator` derives from statistics. A subquery that remains correlated finds its rows in a hash
// table (`CorrelatedFilter`). Last, `PushdownPlanner` compiles the filters and aggregates that shards can compute.
//
// The scan of a partition is planned only when the executor reaches it (`LeafScanPlanner`).
//
// - Rules/, Physical/, Access/, Ordering/, Estimates/, Joins/, Subqueries/ and Pushdown/: the steps above.
// - SystemTables/: finds the rows of system tables by their keys.
// - Parameters/: the rules that use the values of parameters.
